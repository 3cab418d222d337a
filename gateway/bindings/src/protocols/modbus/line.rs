//! The connection or serial line that all units at one address share.
//!
//! A late response must never be taken for the next one. A connection whose request was not completed correctly is
//! therefore closed. RTU has no transaction IDs, so it also waits for the late response and discards it. If that
//! response comes later still, it is the unit's next one, so that one is discarded too.
use super::{
    serial::SerialLine,
    station::Station,
    tap::Tap,
    traffic::{Echo, Traffic},
    unanswered::UnansweredUnits,
};
use crate::limits::{MODBUS_RESPONSE_TIMEOUT, MODBUS_SERIAL_WAIT};
use parking_lot::Mutex;
use std::{
    fmt,
    fs::File,
    io::{self, Read},
    net::SocketAddr,
    os::fd::AsFd,
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, sleep_until, timeout},
};
use tokio_modbus::{
    Error, ExceptionCode, Request, Response, Slave,
    client::{Client, Context, rtu, tcp},
    slave::SlaveContext,
};

/// The length of the longest RTU frame.
const FRAME_BYTES_MAX: u32 = 256;
/// The silence that separates RTU frames, rounded up from 3.5 characters.
const GAP_CHARACTERS: u32 = 4;
/// The maximum amount of unrequested input that is discarded before a request.
const DISCARDED_BYTES_MAX: u64 = 64 * 1024;
/// The time after a response for which a TCP connection is trusted with a write.
const FRESH_FOR: Duration = Duration::from_millis(500);

/// The place and the framing of a line.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Endpoint {
    Tcp(SocketAddr),
    RtuOverTcp(SocketAddr),
    Serial(SerialLine),
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) | Self::RtuOverTcp(address) => address.fmt(f),
            Self::Serial(line) => write!(f, "serial line {}", line.name),
        }
    }
}

/// The reason why a request has no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Problem {
    /// The request was not sent, because the line cannot be opened.
    Unreachable(String),
    /// The request was not sent, because earlier ones had no response or its caller has given up.
    Withheld,
    Silent,
    /// Something other than a response has arrived, for the given reason.
    Unanswered(String),
    Disconnected,
    Invalid(String),
    Exception(ExceptionCode),
}

struct Connection {
    client: Context,
    traffic: Arc<Mutex<Traffic>>,
    /// A second, non-blocking handle, through which input is discarded.
    input: File,
    opened_at: Instant,
}

impl Connection {
    /// Discards unrequested input. Returns whether the server has left a TCP connection open.
    fn discard_input(&self) -> bool {
        let end = (&self.input).take(DISCARDED_BYTES_MAX).read_to_end(&mut Vec::new());
        end.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }
}

/// A line with at most one request in flight, because servers drop or reorder pipelined ones.
pub(super) struct Line {
    endpoint: Endpoint,
    connection: Option<Connection>,
    /// The time after connecting for which the server was found to ignore requests.
    deaf_for: Duration,
    echo: Echo,
    idle_since: Instant,
    unanswered: Arc<UnansweredUnits>,
}

impl Line {
    pub(super) fn new(endpoint: Endpoint, unanswered: Arc<UnansweredUnits>) -> Self {
        Self {
            endpoint,
            connection: None,
            deaf_for: Duration::ZERO,
            echo: Echo::Unknown,
            idle_since: Instant::now(),
            unanswered,
        }
    }

    /// Returns the time that the next request will wait because the line has to be opened.
    pub(super) fn opening_time(&self, station: Station) -> Duration {
        if self.connection.is_some() { Duration::ZERO } else { station.delay.max(self.deaf_for) }
    }

    /// Returns whether an echo could pass for the response to `request`. A new connection may reach another adapter.
    pub(super) fn could_mistake_echo(&self, station: Station, request: &Request<'_>) -> bool {
        is_mirrored(request)
            && station.echo == Echo::Unknown
            && (self.echo == Echo::Unknown || !self.connection.as_ref().is_some_and(Connection::discard_input))
    }

    /// Sends a read, which is safe to repeat. Nothing is sent once `is_wanted` returns false.
    pub(super) async fn read(
        &mut self,
        station: Station,
        request: &Request<'_>,
        is_wanted: &(dyn Fn() -> bool + Sync),
    ) -> Result<Response, Problem> {
        let mut result = self.try_read(station, request, is_wanted).await;
        if !self.is_rtu() {
            return result;
        }

        let has_response = matches!(result, Ok(_) | Err(Problem::Exception(_)));
        if has_response && self.unanswered.remove(&self.endpoint, station.unit) {
            // If the response belongs to an earlier read, our own follows it, and must not pass for the next one.
            await_late_response(station).await;
            result = self.try_read(station, request, is_wanted).await;
        }
        if matches!(result, Err(Problem::Silent | Problem::Unanswered(_) | Problem::Invalid(_) | Problem::Disconnected))
        {
            self.unanswered.insert(&self.endpoint, station.unit);
        }
        result
    }

    /// Returns the next response to a read, and opens a new connection if the server has closed the old one.
    async fn try_read(
        &mut self,
        station: Station,
        request: &Request<'_>,
        is_wanted: &(dyn Fn() -> bool + Sync),
    ) -> Result<Response, Problem> {
        if let Some(mut connection) = self.connection.take() {
            match self.exchange(&mut connection, station, request, is_wanted).await {
                // Servers close idle connections.
                Err(Problem::Disconnected) => {}
                result => return self.keep(connection, result),
            }
        }
        let mut connection = self.open(station).await?;
        let mut result = self.exchange(&mut connection, station, request, is_wanted).await;
        if result == Err(Problem::Silent) && self.deaf_for.is_zero() && matches!(self.endpoint, Endpoint::Tcp(_)) {
            // Some adapters ignore requests just after connecting. Another new connection would fare no better.
            let age = connection.opened_at.elapsed();
            let again = self.exchange(&mut connection, station, request, is_wanted).await;
            if again.is_ok() {
                result = again;
                self.deaf_for = age;
            }
        }
        self.keep(connection, result)
    }

    /// Sends a write at most once. `is_permitted` is awaited when the line is ready for it.
    pub(super) async fn write(
        &mut self,
        station: Station,
        request: &Request<'_>,
        is_permitted: impl Future<Output = bool> + Send,
        is_wanted: &(dyn Fn() -> bool + Sync),
    ) -> Result<Response, Problem> {
        // The server may have dropped an idle connection. A write on it would fail without saying whether it happened.
        let is_serial = matches!(self.endpoint, Endpoint::Serial(_));
        let is_fresh = self.idle_since.elapsed() < FRESH_FOR;
        let usable = self.connection.take().filter(|connection| is_serial || is_fresh && connection.discard_input());
        let mut connection = match usable {
            Some(connection) => connection,
            None => self.open(station).await?,
        };
        let ready_at = self.ready_at(&connection, station);
        sleep_until(ready_at).await;
        if !is_permitted.await {
            return self.keep(connection, Err(Problem::Withheld));
        }
        let result = self.exchange(&mut connection, station, request, is_wanted).await;
        self.keep(connection, result)
    }

    /// Returns the earliest time for the next request.
    fn ready_at(&self, connection: &Connection, station: Station) -> Instant {
        let mut wait = station.message_wait.unwrap_or(if self.is_rtu() { MODBUS_SERIAL_WAIT } else { Duration::ZERO });
        if let Endpoint::Serial(line) = &self.endpoint {
            wait = wait.max(line.time_of(GAP_CHARACTERS));
        }
        (self.idle_since + wait).max(connection.opened_at + station.delay.max(self.deaf_for))
    }

    /// Opens the line unless it is open.
    pub(super) async fn connect(&mut self, station: Station) -> Result<(), Problem> {
        if self.connection.is_none() {
            self.connection = Some(self.open(station).await?);
        }
        Ok(())
    }

    /// Keeps a connection unless it has an outstanding request.
    fn keep(&mut self, connection: Connection, result: Result<Response, Problem>) -> Result<Response, Problem> {
        if matches!(result, Ok(_) | Err(Problem::Exception(_) | Problem::Withheld)) {
            self.connection = Some(connection);
        }
        result
    }

    async fn open(&mut self, station: Station) -> Result<Connection, Problem> {
        let endpoint = &self.endpoint;
        let is_rtu = self.is_rtu();
        let traffic = Arc::new(Mutex::new(Traffic::default()));
        let opening = async {
            let address = match endpoint {
                Endpoint::Serial(line) => {
                    return line.open().map(|(port, input)| (rtu::attach(Tap::rtu(port, &traffic)), input));
                }
                Endpoint::Tcp(address) | Endpoint::RtuOverTcp(address) => *address,
            };
            let stream = timeout(station.timeout.max(MODBUS_RESPONSE_TIMEOUT), TcpStream::connect(address)).await??;
            stream.set_nodelay(true)?;
            let input = File::from(stream.as_fd().try_clone_to_owned()?);
            let client =
                if is_rtu { rtu::attach(Tap::rtu(stream, &traffic)) } else { tcp::attach(Tap::tcp(stream, &traffic)) };
            Ok((client, input))
        };
        let unreachable = |error: io::Error| Problem::Unreachable(format!("{endpoint}: {error}"));
        let (client, input) = opening.await.map_err(unreachable)?;
        Ok(Connection { client, traffic, input, opened_at: Instant::now() })
    }

    pub(super) const fn is_rtu(&self) -> bool {
        !matches!(self.endpoint, Endpoint::Tcp(_))
    }

    async fn exchange(
        &mut self,
        connection: &mut Connection,
        station: Station,
        request: &Request<'_>,
        is_wanted: &(dyn Fn() -> bool + Sync),
    ) -> Result<Response, Problem> {
        let mut limit = station.timeout;
        if let Endpoint::Serial(line) = &self.endpoint {
            limit += line.time_of(FRAME_BYTES_MAX);
        }
        let ready_at = self.ready_at(connection, station);
        sleep_until(ready_at).await;
        if !is_wanted() {
            return Err(Problem::Withheld);
        }
        connection.discard_input();
        let echo = if self.echo == Echo::Unknown { station.echo } else { self.echo };
        *connection.traffic.lock() = Traffic { echo, is_mirrored: is_mirrored(request), ..Traffic::default() };
        connection.client.set_slave(Slave(station.unit));
        let result = match timeout(limit, connection.client.call(request.clone())).await {
            Err(_) => Err(Problem::Silent),
            Ok(Err(Error::Transport(error))) if error.kind() == io::ErrorKind::InvalidData => {
                Err(Problem::Invalid(error.to_string()))
            }
            // At the end of the stream, the library returns an unrelated error of the operating system.
            Ok(Err(Error::Transport(_))) => Err(Problem::Disconnected),
            Ok(Err(Error::Protocol(error))) => Err(Problem::Invalid(error.to_string())),
            Ok(Ok(response)) => response.map_err(Problem::Exception),
        };
        // The line learns only from what it has seen, because one thing's description may be wrong.
        let traffic = Traffic { echo: self.echo, ..std::mem::take(&mut *connection.traffic.lock()) };
        let result = if self.is_rtu() { self.review_rtu(&traffic, result) } else { self.review_tcp(&traffic, result) };
        if self.is_rtu() && matches!(result, Err(Problem::Silent | Problem::Unanswered(_) | Problem::Invalid(_))) {
            await_late_response(station).await;
        }
        self.idle_since = Instant::now();
        result
    }

    /// Learns whether the line echoes, and explains a timeout during which something has arrived.
    fn review_rtu(&mut self, traffic: &Traffic, result: Result<Response, Problem>) -> Result<Response, Problem> {
        self.echo = traffic.observed_echo();
        if result != Err(Problem::Silent) {
            return result;
        }
        if traffic.received.is_empty() {
            // Unlike a network, a serial port does not hold an echo back.
            if self.echo == Echo::Unknown && matches!(self.endpoint, Endpoint::Serial(_)) {
                self.echo = Echo::Absent;
            }
            return result;
        }
        Err(Problem::Unanswered(traffic.diagnosis()))
    }

    /// Rejects an echo. It comes from a transparent adapter, whose units do not understand Modbus TCP.
    fn review_tcp(&mut self, traffic: &Traffic, result: Result<Response, Problem>) -> Result<Response, Problem> {
        if traffic.received.is_empty() {
            return result;
        }
        if !traffic.is_mirrored {
            self.echo = if traffic.received.starts_with(&traffic.sent) { Echo::Present } else { Echo::Absent };
        }
        if self.echo == Echo::Present {
            return Err(Problem::Unanswered("a transparent adapter echoes the request; use modbus+rtu+tcp".to_owned()));
        }
        result
    }
}

/// Leaves the line idle, so that an outstanding response arrives before the next request, which discards it.
async fn await_late_response(station: Station) {
    // The next request may be another thing's, so a short timeout does not shorten this wait.
    sleep(station.timeout.max(MODBUS_RESPONSE_TIMEOUT)).await;
}

/// Returns whether a unit confirms a request with a copy of it.
const fn is_mirrored(request: &Request<'_>) -> bool {
    matches!(request, Request::WriteSingleCoil(..) | Request::WriteSingleRegister(..))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thing::Form;
    use tokio::{io::AsyncReadExt, net::TcpListener};

    #[tokio::test]
    async fn write_asks_for_permission_after_its_delay_and_sends_nothing_without_it() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut line = Line::new(Endpoint::Tcp(listener.local_addr().unwrap()), Arc::default());
        let station = Station { delay: Duration::from_millis(50), ..Station::of(1, &Form::default()).unwrap() };
        let lease_start = Instant::now();
        let is_permitted = async { lease_start.elapsed() < station.delay };
        let result = line.write(station, &Request::WriteSingleCoil(0, true), is_permitted, &|| true).await;
        assert_eq!(result, Err(Problem::Withheld));
        drop(line);
        assert_eq!(listener.accept().await.unwrap().0.read(&mut [0]).await.unwrap(), 0);
    }
}
