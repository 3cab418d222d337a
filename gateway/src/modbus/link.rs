//! The connection to a Modbus server, which all of its properties share.
//!
//! Only one request is in flight, because servers drop or reorder pipelined ones. A connection whose request was not
//! completed correctly is closed, so that a late response cannot be taken for the next one.
use super::point::{Point, Table};
use crate::{
    binding::Call,
    error::Failure,
    limits::MODBUS_RESPONSE_TIMEOUT,
    sampling::{Pool, after_command},
};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::{net::TcpStream, sync::Mutex, time::timeout};
use tokio_modbus::{
    Error, ExceptionCode, Request, Response, Slave,
    client::{Client, Context, tcp},
    slave::SlaveContext,
};

/// The open connection to a server. It is empty while a request is in flight, so dropping the request closes it.
type Slot = Mutex<Option<Context>>;

/// A handle to the connection with one server.
pub(super) struct Link {
    address: SocketAddr,
    /// The limit for connecting and for each response.
    timeout: Duration,
    slot: Arc<Slot>,
}

impl Link {
    pub(super) fn to(call: Call<'_>) -> Self {
        let address = call.admitted.address();
        let timeout = call.context.policy.config().attempt_timeout.min(MODBUS_RESPONSE_TIMEOUT);
        Self { address, timeout, slot: call.context.state::<Pool<SocketAddr, Slot>>().get(address) }
    }

    /// Opens the connection unless it is open.
    pub(super) async fn connect(&self) -> Result<(), Failure> {
        let mut slot = self.slot.lock().await;
        if slot.is_none() {
            *slot = Some(self.open().await?);
        }
        Ok(())
    }

    /// Reads all addresses of a point in one request. A bit is returned as the word 0 or 1.
    pub(super) async fn read(&self, point: &Point) -> Result<Vec<u16>, Failure> {
        let addresses = point.addresses();
        let (first, count) = (*addresses.start(), addresses.len());
        let request = match point.table {
            Table::Coil => Request::ReadCoils(first, count as u16),
            Table::Discrete => Request::ReadDiscreteInputs(first, count as u16),
            Table::Holding => Request::ReadHoldingRegisters(first, count as u16),
            Table::Input => Request::ReadInputRegisters(first, count as u16),
        };
        let mut slot = self.slot.lock().await;
        let reused = match slot.take() {
            Some(connection) => Some(self.exchange(connection, &mut slot, point, request.clone()).await),
            None => None,
        };
        let response = match reused {
            // Servers close idle connections, and a read is safe to repeat.
            None | Some(Err(Problem::Disconnected)) => {
                let connection = self.open().await?;
                self.exchange(connection, &mut slot, point, request).await
            }
            Some(response) => response,
        };
        let (mut words, expected): (Vec<u16>, _) = match response.map_err(|problem| self.failure(point, problem))? {
            Response::ReadCoils(bits) | Response::ReadDiscreteInputs(bits) => {
                (bits.into_iter().map(u16::from).collect(), count.next_multiple_of(8))
            }
            Response::ReadHoldingRegisters(words) | Response::ReadInputRegisters(words) => (words, count),
            _ => (Vec::new(), count),
        };
        if words.len() != expected {
            let found = words.len();
            return Err(Failure::malformed(format!("{point}: the device returned {found} of {expected} values")));
        }
        words.truncate(count);
        Ok(words)
    }

    /// Writes a point once. A failure is transient only if the device has certainly not executed the write.
    pub(super) async fn write(&self, point: &Point, words: &[u16]) -> Result<(), Failure> {
        let (address, count) = (point.address, words.len() as u16);
        let bits: Vec<bool> = words.iter().map(|word| *word != 0).collect();
        let (request, echo) = match (point.table, words) {
            (Table::Coil, &[word]) if !point.writes_multiple => {
                (Request::WriteSingleCoil(address, word != 0), Response::WriteSingleCoil(address, word != 0))
            }
            (Table::Coil, _) => {
                (Request::WriteMultipleCoils(address, bits.into()), Response::WriteMultipleCoils(address, count))
            }
            (_, &[word]) if !point.writes_multiple => {
                (Request::WriteSingleRegister(address, word), Response::WriteSingleRegister(address, word))
            }
            _ => (
                Request::WriteMultipleRegisters(address, words.into()),
                Response::WriteMultipleRegisters(address, count),
            ),
        };
        let mut slot = self.slot.lock().await;
        // The server may have closed an idle connection. A write on it would fail without saying whether it happened.
        *slot = None;
        let connection = self.open().await?;
        match self.exchange(connection, &mut slot, point, request).await {
            Ok(response) if response == echo => Ok(()),
            Ok(response) => {
                Err(Failure::rejected(format!("{point}: the device confirmed another write: {response:?}")))
            }
            Err(busy @ Problem::Exception(ExceptionCode::ServerDeviceBusy | ExceptionCode::GatewayPathUnavailable)) => {
                Err(self.failure(point, busy))
            }
            Err(problem) => Err(after_command(self.failure(point, problem))),
        }
    }

    async fn open(&self) -> Result<Context, Failure> {
        let unreachable = |error: std::io::Error| Failure::unreachable(format!("{}: {error}", self.address));
        let stream = timeout(self.timeout, TcpStream::connect(self.address)).await;
        let stream = stream.unwrap_or_else(|elapsed| Err(elapsed.into())).map_err(unreachable)?;
        stream.set_nodelay(true).map_err(unreachable)?;
        Ok(tcp::attach(stream))
    }

    /// Sends one request, and puts the connection into `slot` if the server has responded.
    async fn exchange(
        &self,
        mut connection: Context,
        slot: &mut Option<Context>,
        point: &Point,
        request: Request<'_>,
    ) -> Result<Response, Problem> {
        connection.set_slave(Slave(point.unit));
        let response = match timeout(self.timeout, connection.call(request)).await {
            Err(_) => return Err(Problem::Silent),
            Ok(Err(Error::Transport(error))) if error.kind() == std::io::ErrorKind::InvalidData => {
                return Err(Problem::Invalid(error.to_string()));
            }
            // At the end of the stream, the library returns an unrelated error of the operating system.
            Ok(Err(Error::Transport(_))) => return Err(Problem::Disconnected),
            Ok(Err(Error::Protocol(error))) => return Err(Problem::Invalid(error.to_string())),
            Ok(Ok(response)) => response,
        };
        *slot = Some(connection);
        response.map_err(Problem::Exception)
    }

    fn failure(&self, point: &Point, problem: Problem) -> Failure {
        let exception = match problem {
            Problem::Silent => {
                let reason = format!("{point}: no response; check the unit ID and the function");
                return Failure { reason, ..Failure::timeout() };
            }
            Problem::Disconnected => return Failure::unreachable(format!("{} closed the connection", self.address)),
            Problem::Invalid(reason) => return Failure::malformed(format!("{point}: invalid response: {reason}")),
            Problem::Exception(exception) => exception,
        };
        let reason = format!("{point}: exception {} ({exception})", u8::from(exception));
        match exception {
            ExceptionCode::IllegalDataAddress => Failure::rejected(format!("{reason}; a manual may count from 1")),
            ExceptionCode::ServerDeviceFailure => Failure::rejected(format!("{reason}; the unit ID may be wrong")),
            ExceptionCode::ServerDeviceBusy
            | ExceptionCode::GatewayPathUnavailable
            | ExceptionCode::GatewayTargetDevice => Failure::unreachable(reason),
            _ => Failure::rejected(reason),
        }
    }
}

/// The reason why a request has no response.
enum Problem {
    Silent,
    Disconnected,
    Invalid(String),
    Exception(ExceptionCode),
}
