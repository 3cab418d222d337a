//! The task that owns a line. A caller that gives up cannot interrupt a request, so the line stays in a known state.
use super::{
    line::{Endpoint, Line, Problem},
    planner::{Job, Planner, Turn},
    point::{Point, Span, Table},
    station::Station,
    unanswered::UnansweredUnits,
};
use crate::{
    error::Failure,
    exchange::Exchange,
    limits::MODBUS_GATHERING_TIME,
    sampling::{ReadBack, after_command},
};
use std::{
    pin::pin,
    sync::{Arc, Weak},
    time::Instant,
};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio_modbus::{ExceptionCode, Request, Response};

/// A handle to the task of a line, which ends with its last handle. Each caller waits for its jobs, so the limits on
/// subscriptions and attempts also bound the queue.
pub(super) struct Bus {
    jobs: mpsc::UnboundedSender<Job<Work>>,
    line: Arc<Mutex<Line>>,
}

/// A write, which passes the gate of its command only once nothing else can delay it.
struct GatedWrite {
    request: Request<'static>,
    is_read_back: bool,
    /// The channel on which the line asks the caller for permission.
    gate: mpsc::Sender<oneshot::Sender<()>>,
}

impl GatedWrite {
    async fn is_permitted(&self) -> bool {
        let (permit, permitted) = oneshot::channel();
        self.gate.try_send(permit).is_ok() && permitted.await.is_ok()
    }
}

struct Work {
    write: Option<GatedWrite>,
    reply: oneshot::Sender<Result<Answer, Problem>>,
    /// A handle that keeps a second task from using the line while this job is in progress.
    _bus: Arc<Bus>,
}

/// A response, and the addresses that it covers.
#[derive(Clone)]
struct Answer {
    span: Span,
    response: Response,
}

impl Bus {
    pub(super) fn start(endpoint: Endpoint, unanswered: Arc<UnansweredUnits>) -> Self {
        let (sender, jobs) = mpsc::unbounded_channel();
        let line = Arc::new(Mutex::new(Line::new(endpoint, unanswered)));
        tokio::spawn(run(Arc::downgrade(&line), jobs));
        Self { jobs: sender, line }
    }

    /// Opens the line without sending anything.
    pub(super) async fn connect(&self, station: Station, point: &Point) -> Result<(), Failure> {
        self.line.lock().await.connect(station).await.map_err(|problem| failure(point, problem))
    }

    async fn submit(
        self: &Arc<Self>,
        station: Station,
        span: Span,
        write: Option<GatedWrite>,
    ) -> Result<Answer, Problem> {
        let (reply, answer) = oneshot::channel();
        let _ = self.jobs.send(Job {
            station,
            span,
            is_write: write.is_some(),
            work: Work { write, reply, _bus: self.clone() },
        });
        answer.await.unwrap_or(Err(Problem::Disconnected))
    }

    /// Reads all addresses of a point in one request. A bit is returned as the word 0 or 1.
    pub(super) async fn read(self: &Arc<Self>, station: Station, point: &Point) -> Result<Vec<u16>, Failure> {
        let own = point.span();
        let Answer { span, response } =
            self.submit(station, own, None).await.map_err(|problem| failure(point, problem))?;
        Ok(words(&response).into_iter().skip((own.first - span.first).into()).take(own.count()).collect())
    }

    /// Writes a point once. A failure is transient only if the device has certainly not executed the write.
    pub(super) async fn write(
        self: &Arc<Self>,
        station: Station,
        point: &Point,
        words: &[u16],
        exchange: &Exchange,
    ) -> Result<(), Failure> {
        let address = point.address;
        let count = words.len() as u16;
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
                Request::WriteMultipleRegisters(address, words.to_vec().into()),
                Response::WriteMultipleRegisters(address, count),
            ),
        };

        // The write may wait for the line, so the command passes its gate only when the line asks for a permit.
        let is_read_back = ReadBack::start(&exchange.form)?.is_some();
        let (gate, mut asked) = mpsc::channel(1);
        let mut submitted = pin!(self.submit(station, point.span(), Some(GatedWrite { request, is_read_back, gate })));
        let answer = tokio::select! {
            answer = &mut submitted => answer,
            Some(permit) = asked.recv() => {
                exchange.begin_command().await?;
                let _ = permit.send(());
                submitted.await
            }
        };

        match answer.map(|answer| answer.response) {
            Ok(response) if response == echo => Ok(()),
            Ok(response) => Err(after_command(Failure::rejected(format!(
                "{point}: the device confirmed another write: {response:?}"
            )))),
            Err(Problem::Exception(ExceptionCode::IllegalFunction)) if count == 1 && !point.writes_multiple => {
                Err(Failure::rejected(format!("{point}: exception 1; the device may need the option write-multiple")))
            }
            Err(Problem::Withheld) => Err(Failure::unreachable(failure(point, Problem::Withheld).reason)),
            Err(
                refusal @ (Problem::Unreachable(_)
                | Problem::Exception(
                    ExceptionCode::IllegalFunction
                    | ExceptionCode::IllegalDataAddress
                    | ExceptionCode::IllegalDataValue
                    | ExceptionCode::ServerDeviceBusy
                    | ExceptionCode::GatewayPathUnavailable,
                )),
            ) => Err(failure(point, refusal)),
            Err(problem) => Err(after_command(failure(point, problem))),
        }
    }
}

async fn run(line: Weak<Mutex<Line>>, mut jobs: mpsc::UnboundedReceiver<Job<Work>>) {
    let mut planner = Planner::new();
    while let Some(job) = jobs.recv().await {
        planner.queue.push(job);
        // Subscriptions sample at the same moments, so the others are about to follow.
        tokio::time::sleep(MODBUS_GATHERING_TIME).await;
        loop {
            // The last handle closes the line at once, so that the next bus finds a serial port unlocked.
            let Some(line) = line.upgrade() else { return };
            let mut line = line.lock().await;
            planner.queue.extend(std::iter::from_fn(|| jobs.try_recv().ok()));
            planner.queue.retain(|job| !job.work.reply.is_closed());
            let started = Instant::now();
            let Some(turn) = planner.next(started) else { break };
            let result = send(&mut line, &turn).await.map(|response| Answer { span: turn.span, response });
            let cost = started.elapsed() + line.opening_time(turn.station);
            for job in planner.finish(turn, result.as_ref().err(), cost, Instant::now()) {
                let _ = job.work.reply.send(result.clone());
            }
        }
    }
}

async fn send(line: &mut Line, turn: &Turn<Work>) -> Result<Response, Problem> {
    let is_wanted = || turn.jobs.iter().any(|job| !job.work.reply.is_closed());
    let first = turn.span.first;
    let count = turn.span.count();
    let (request, expected) = match turn.span.table {
        Table::Coil => (Request::ReadCoils(first, count as u16), count.next_multiple_of(8)),
        Table::Discrete => (Request::ReadDiscreteInputs(first, count as u16), count.next_multiple_of(8)),
        Table::Holding => (Request::ReadHoldingRegisters(first, count as u16), count),
        Table::Input => (Request::ReadInputRegisters(first, count as u16), count),
    };
    if let Some(write) = turn.jobs.first().and_then(|job| job.work.write.as_ref()) {
        // A read shows whether a silent unit is back. If it is not, a write would have an unknown outcome.
        if turn.is_withheld {
            match line.read(turn.station, &request, &is_wanted).await {
                Ok(_) | Err(Problem::Exception(ExceptionCode::IllegalFunction | ExceptionCode::IllegalDataAddress)) => {
                }
                Err(_) => return Err(Problem::Withheld),
            }
        } else if (line.is_rtu() || !write.is_read_back) && line.could_mistake_echo(turn.station, &write.request) {
            // A read shows whether the line echoes, even if the unit refuses it. With Modbus TCP, an echo makes every
            // read fail, so reading back is enough.
            if let Err(problem @ Problem::Unreachable(_)) = line.read(turn.station, &request, &is_wanted).await {
                return Err(problem);
            }
        }
        return line.write(turn.station, &write.request, write.is_permitted(), &is_wanted).await;
    }
    if turn.is_withheld {
        return Err(Problem::Withheld);
    }
    let response = line.read(turn.station, &request, &is_wanted).await?;
    match words(&response).len() {
        found if found == expected => Ok(response),
        found => Err(Problem::Invalid(format!("the device returned {found} of {expected} values"))),
    }
}

fn words(response: &Response) -> Vec<u16> {
    match response {
        Response::ReadCoils(bits) | Response::ReadDiscreteInputs(bits) => bits.iter().copied().map(u16::from).collect(),
        Response::ReadHoldingRegisters(words) | Response::ReadInputRegisters(words) => words.clone(),
        _ => Vec::new(),
    }
}

fn failure(point: &Point, problem: Problem) -> Failure {
    let exception = match problem {
        Problem::Silent | Problem::Withheld | Problem::Exception(ExceptionCode::GatewayTargetDevice) => {
            let advice = "check that the unit is on, its ID, the table, the line's settings and whether an adapter \
                          needs modbus+tcp or modbus+rtu+tcp, or raise the timeout or delay";
            return Failure { reason: format!("{point}: no response; {advice}"), ..Failure::timeout() };
        }
        Problem::Unanswered(cause) => {
            return Failure { reason: format!("{point}: no response: {cause}"), ..Failure::timeout() };
        }
        Problem::Unreachable(reason) => return Failure::unreachable(reason),
        Problem::Disconnected => return Failure::unreachable(format!("{point}: the connection was closed")),
        Problem::Invalid(reason) => return Failure::malformed(format!("{point}: invalid response: {reason}")),
        Problem::Exception(exception) => exception,
    };
    let reason = format!("{point}: exception {} ({exception})", u8::from(exception));
    match exception {
        ExceptionCode::IllegalDataAddress => Failure::rejected(format!("{reason}; a manual may count from 1")),
        ExceptionCode::ServerDeviceFailure => Failure::rejected(format!("{reason}; the unit ID may be wrong")),
        ExceptionCode::ServerDeviceBusy | ExceptionCode::GatewayPathUnavailable => Failure::unreachable(reason),
        _ => Failure::rejected(reason),
    }
}
