//! The parts that the bindings for sampled values share: the JSON payload, the deadband and the heartbeat.
//!
//! Modbus and OPC UA devices send no messages. They have values, which the gateway samples and turns into messages.
//!
//! ```text
//!  poll or notification ──► sample ──► changed beyond the deadband, ──► good? ── yes ──► JSON message
//!                                      or is a heartbeat due?             └───── no ───► rejection in the status
//! ```
mod group;
mod poller;
mod pool;
mod read_back;
mod schedule;

pub(crate) use group::{Member, combined, members, unless_all_failed};
pub(crate) use poller::Poller;
pub(crate) use pool::Pool;
pub use read_back::READ_BACK_TERM;
pub(crate) use read_back::ReadBack;
pub(crate) use schedule::{Schedule, milliseconds, until_next};

use crate::{
    error::Failure,
    exchange::BindingResponse,
    identity::{Identity, Variables},
    limits,
    subscription::{AckWindow, InboundMessage, SubscriptionSink},
    thing::Form,
};
use bytes::Bytes;
use pervade_semantics::{
    json::{self, DocumentValue},
    number::{Decimal, Rational},
};
use serde_json::Value;
use std::{collections::BTreeMap, fmt::Display};

/// The form term for the amount by which a number must differ from the last reported one to be reported.
pub const DEADBAND_TERM: &str = "pervade:deadband";
/// The form term for the interval in milliseconds at which a value is reported even if it has not changed.
pub const HEARTBEAT_TERM: &str = "pervade:heartbeat";
/// The form term for the time in milliseconds between two samples of an OPC UA variable or an HTTP resource.
pub const INTERVAL_TERM: &str = "pervade:interval";

const JSON: &str = "application/json";

/// A value of good quality.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reading {
    pub(crate) value: DocumentValue,
    /// The name of the status, such as `Good` or `GoodLocalOverride`.
    pub(crate) status: &'static str,
    pub(crate) unit: Option<String>,
    /// The time of the change that this reading reports, in RFC 3339 format.
    pub(crate) time: Option<String>,
    /// The source's time of a current value. It may be arbitrarily old, so it does not date the reading.
    pub(crate) since: Option<String>,
}

/// A reading, or the reason why the device has none.
pub(crate) type Sample = Result<Reading, String>;

impl Reading {
    pub(crate) fn good(value: DocumentValue, unit: Option<String>) -> Self {
        Self { value, status: "Good", unit, time: None, since: None }
    }

    fn payload(&self) -> Bytes {
        let status = Some(self.status.to_owned());
        let texts = [("status", &status), ("unit", &self.unit), ("time", &self.time), ("since", &self.since)];
        let texts = texts.into_iter().filter_map(|(name, text)| Some((name, DocumentValue::Text(text.clone()?))));
        let members = texts.chain([("value", self.value.clone())]).map(|(name, value)| (name.to_owned(), value));
        json::write(&DocumentValue::Object(members.collect::<BTreeMap<_, _>>())).into()
    }
}

/// Returns the response that carries a JSON payload.
///
/// # Errors
/// Returns a `TooLarge` failure if the payload exceeds [`limits::RESPONSE_BYTES_MAX`].
pub(crate) fn json_response(body: Bytes) -> Result<BindingResponse, Failure> {
    if body.len() > limits::RESPONSE_BYTES_MAX {
        return Err(Failure::too_large());
    }
    Ok(BindingResponse { content_type: Some(JSON.to_owned()), body, is_retained: false })
}

/// Returns the response to a read.
///
/// # Errors
/// Returns a `RejectedByThing` failure if the sample has no reading.
pub(crate) fn read_response(sample: Sample) -> Result<BindingResponse, Failure> {
    json_response(sample.map_err(Failure::rejected)?.payload())
}

/// Returns the response to a write that is not read back.
pub(crate) fn empty_response() -> BindingResponse {
    BindingResponse { content_type: None, body: Bytes::new(), is_retained: false }
}

/// Makes a failure final because the device may have executed the command, and would execute it again.
pub(crate) fn after_command(failure: Failure) -> Failure {
    let reason = format!("the command may have been executed: {}", failure.reason);
    Failure { transient: false, may_have_executed: true, reason, ..failure }
}

/// Returns the failure for a form term with an invalid value.
pub(crate) fn invalid_term(name: &str, expected: impl Display) -> Failure {
    Failure::malformed(format!("{name} must be {expected}"))
}

/// Returns the value of a Boolean form term.
///
/// # Errors
/// Returns a `Malformed` failure if the term has another type.
pub(crate) fn flag(form: &Form, name: &str, default: bool) -> Result<bool, Failure> {
    form.terms.get(name).map_or(Ok(default), |value| value.as_bool().ok_or_else(|| invalid_term(name, "true or false")))
}

/// Returns the exact value of a JSON number.
pub(crate) fn exact(value: &Value) -> Option<Rational> {
    Decimal::parse(&value.as_number()?.to_string()).ok().map(|number| number.to_rational())
}

/// Returns the shortest decimal that identifies a float of its own width, so that the 32-bit 21.7 stays 21.7. Returns
/// `None` for infinities and NaN.
pub(crate) fn shortest_decimal(float: impl Display) -> Option<Decimal> {
    Decimal::parse(&float.to_string()).ok()
}

/// Publishes the samples of one connection of a subscription.
pub(crate) struct Reporter<'a> {
    sink: &'a SubscriptionSink,
    window: AckWindow,
    /// The place of the value, which identifies it among the rejections.
    place: String,
    deadband: Rational,
    last: Option<Sample>,
    /// A warning that the messages carry.
    loss: Option<&'static str>,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(sink: &'a SubscriptionSink, place: String, schedule: &Schedule) -> Self {
        Self { sink, window: AckWindow::new(), place, deadband: schedule.deadband.clone(), last: None, loss: None }
    }

    /// Reports a sample if it is the first one or differs from the last reported one. Returns whether it did.
    ///
    /// # Errors
    /// Returns a failure if the subscription was dropped.
    pub(crate) async fn report_change(&mut self, sample: Sample) -> Result<bool, Failure> {
        let is_changed = self.last.as_ref().is_none_or(|last| differs(last, &sample, &self.deadband));
        if is_changed {
            self.report(sample).await?;
        }
        Ok(is_changed)
    }

    /// Reports a reading as a message, or its absence as a rejection. Waits while the journal is full.
    ///
    /// # Errors
    /// Returns a failure if the subscription was dropped.
    pub(crate) async fn report(&mut self, sample: Sample) -> Result<(), Failure> {
        self.sink.set_established(true);
        let payload = sample.as_ref().map(Reading::payload).map_err(Failure::rejected);
        let payload = payload.and_then(|payload| match payload.len() {
            0..=limits::UPLINK_BYTES_MAX => Ok(payload),
            _ => Err(Failure::too_large_for(limits::UPLINK_BYTES_MAX)),
        });
        self.last = Some(sample);
        let item = match payload {
            Ok(payload) => {
                while self.window.is_full() {
                    self.window.settled().await;
                }
                let identity = Identity { connection: self.sink.connection, ..Identity::default() };
                let message = self.window.put(payload, Some(JSON.to_owned()));
                Ok(InboundMessage { identity, topic: self.place.clone(), loss: self.loss, ..message })
            }
            Err(failure) => Err(failure.of_message(self.place.clone(), Variables::new())),
        };
        self.sink.reserve().await?.send(item);
        Ok(())
    }
}

/// Returns whether a sample differs from the last reported one. Comparing with the last sample instead would miss a
/// slow drift.
fn differs(reported: &Sample, sample: &Sample, deadband: &Rational) -> bool {
    let (Ok(reported), Ok(reading)) = (reported, sample) else { return reported != sample };
    if (reported.status, &reported.unit) != (reading.status, &reading.unit) {
        return true;
    }
    match (reported.value.as_number(), reading.value.as_number()) {
        (Some(one), Some(other)) => {
            let distance = one.max(other).to_rational().subtract(&one.min(other).to_rational());
            !distance.is_ok_and(|distance| distance <= *deadband)
        }
        _ => reported.value != reading.value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Sample {
        Ok(Reading::good(DocumentValue::Number(Decimal::parse(text).unwrap()), None))
    }

    #[test]
    fn deadband_is_exact_and_hides_no_change_of_quality() {
        let deadband = exact(&0.2.into()).unwrap();
        let is_reported = |sample: &Sample| differs(&number("4.1"), sample, &deadband);
        // In binary floating point, 4.3 - 4.1 exceeds 0.2.
        assert!(!is_reported(&number("4.3")) && !is_reported(&number("3.9")));
        assert!(is_reported(&number("4.31")) && is_reported(&number("3.89")));
        assert!(is_reported(&Err("BadSensorFailure".into())));
        assert!(is_reported(&number("4.1").map(|reading| Reading { status: "GoodLocalOverride", ..reading })));
        assert!(differs(&Err("BadSensorFailure".into()), &number("4.1"), &deadband));
        assert!(!differs(&Err("BadSensorFailure".into()), &Err("BadSensorFailure".into()), &deadband));
    }

    #[test]
    fn payload_has_a_fixed_layout() {
        let value = DocumentValue::Number(shortest_decimal(21.7_f32).unwrap());
        let time = Some("2026-12-01T00:00:00.000Z".to_owned());
        let reading = Reading { time, ..Reading::good(value, Some("Cel".into())) };
        let expected = r#"{"status":"Good","time":"2026-12-01T00:00:00.000Z","unit":"Cel","value":21.7}"#;
        assert_eq!(reading.payload(), expected);
        assert_eq!((shortest_decimal(f32::NAN), shortest_decimal(f64::INFINITY)), (None, None));
    }
}
