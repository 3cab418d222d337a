//! The Modbus TCP binding, which follows the W3C WoT Modbus binding. A property is one value in a device's coils or
//! registers.
//!
//! Modbus has no subscriptions, times, qualities or authentication. The gateway polls, and dates each reading itself.
mod link;
mod point;
mod value;

pub use point::{ABSENT_TERM, SCALE_FACTOR_TERM, SCALE_TERM};

use crate::{
    binding::{Binding, Call},
    error::{Failure, FailureCode},
    exchange::BindingResponse,
    sampling::{
        READ_BACK_TERM, Reporter, Sample, Schedule, after_command, empty_response, flag, read_back_mismatch,
        read_response, until_next,
    },
    subscription::SubscriptionSink,
    target::Target,
    thing::{Form, Operation},
};
use async_trait::async_trait;
use link::Link;
use point::Point;
use std::convert::Infallible;
use tokio::time::{Instant, sleep};

const POLLING_TERM: &str = "modv:pollingTime";

/// The Modbus TCP binding.
pub(crate) struct ModbusBinding;

#[async_trait]
impl Binding for ModbusBinding {
    fn locate(&self, target: &mut Target, form: &Form, operation: Operation) -> Result<(), Failure> {
        if operation == Operation::SubscribeEvent {
            return Err(Failure::unsupported("Modbus has no events; use an observable property"));
        }
        point::locate(target, form)?;
        let point = Point::of(target, form)?;
        if operation.is_command() {
            point.check_writable()?;
        }
        flag(form, READ_BACK_TERM, true)?;
        Schedule::of(form, POLLING_TERM).map(drop)
    }

    async fn perform(&self, call: Call<'_>) -> Result<BindingResponse, Failure> {
        let (point, link) = open(call)?;
        if !call.exchange.operation.is_command() {
            return read_response(sample(&link, &point).await?);
        }
        let data = call.exchange.data.as_ref();
        let words = point.encode(data.ok_or_else(|| Failure::malformed("a Modbus write needs data"))?)?;
        link.write(&point, &words).await?;
        if !flag(&call.exchange.form, READ_BACK_TERM, true)? {
            return Ok(empty_response());
        }
        let found = link.read(&point).await.map_err(after_command)?;
        match point.decode(&found) {
            sample if found == words => read_response(sample),
            sample => Err(read_back_mismatch(&sample)),
        }
    }

    async fn subscribe(&self, call: Call<'_>, _: &str, sink: &mut SubscriptionSink) -> Result<Infallible, Failure> {
        let (point, link) = open(call)?;
        let schedule = Schedule::of(&call.exchange.form, POLLING_TERM)?;
        let mut reporter = Reporter::new(sink, call.admitted.target().path.clone(), &schedule);
        // The first read fails the subscription, so that a wrong address is reported as such.
        reporter.report(sample(&link, &point).await.map_err(retried)?).await?;
        let mut heartbeat = Instant::now() + until_next(schedule.heartbeat);
        loop {
            sleep(until_next(schedule.interval)).await;
            let sample = match sample(&link, &point).await {
                Ok(sample) => sample,
                Err(failure) if failure.code == FailureCode::RejectedByThing => Err(failure.reason),
                Err(failure) => return Err(retried(failure)),
            };
            if Instant::now() < heartbeat {
                reporter.report_change(sample).await?;
                continue;
            }
            reporter.report(sample).await?;
            heartbeat = Instant::now() + until_next(schedule.heartbeat);
        }
    }

    async fn probe(&self, call: Call<'_>) -> Result<Vec<String>, Failure> {
        let (point, link) = open(call)?;
        if call.exchange.operation.is_command() {
            return link.connect().await.map(|()| Vec::new());
        }
        Ok(sample(&link, &point).await?.err().into_iter().collect())
    }
}

/// Returns the point of a call and the link to its device.
///
/// # Errors
/// Returns a `NotAllowed` failure unless every address that the point covers is on the allow list.
fn open(call: Call<'_>) -> Result<(Point, Link), Failure> {
    let point = Point::of(call.admitted.target(), &call.exchange.form)?;
    let mut target = call.admitted.target().clone();
    for address in point.addresses() {
        point::set_path(&mut target, point.unit, point.table, address)?;
        call.context.policy.check_allow_list(&target)?;
    }
    Ok((point, Link::to(call)))
}

async fn sample(link: &Link, point: &Point) -> Result<Sample, Failure> {
    Ok(point.decode(&link.read(point).await?))
}

/// Makes a subscription reconnect. A device that is starting may respond with any exception.
fn retried(failure: Failure) -> Failure {
    Failure { transient: true, ..failure }
}
