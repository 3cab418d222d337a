//! Finds what endangers a member's share in a measurement, so that its node can raise an alert.
use super::{
    record::{Measurement, Role},
    totals::Metering,
};
use crate::{
    Frame, governance,
    things::{Result, private},
};
use pervade_contracts::IMeasurements::Stage;

/// The state of a measurement from the point of view of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Risk {
    /// The member has no part in it, or it is over. This never changes.
    Unconcerned,
    /// The member has nothing to do now.
    Calm,
    /// The member is the supplier, and readings are more than two slots overdue.
    Readings,
    /// The member's statement is due.
    Statement,
    /// The member has stated the outcome, and waits for the arbiter.
    Arbiter,
}

/// Returns what a member risks in a measurement.
///
/// # Errors
/// Returns an error if it does not exist or the state cannot be read.
pub fn risk(frame: &mut Frame<'_>, id: u64, member: u32) -> Result<Risk> {
    let measurement = Measurement::load(frame, id)?;
    let role = if measurement.is_private() {
        [Role::Supplier, Role::Customer, Role::Arbiter].into_iter().find(|role| measurement.member(*role) == member)
    } else {
        // The customer of a public device has nothing to do.
        (governance::member_of(frame, measurement.terms.supplier)? == Some(member)).then_some(Role::Supplier)
    };
    let Some(role) = role.filter(|_| !measurement.is_over()) else { return Ok(Risk::Unconcerned) };
    let has_stated = measurement.statement(frame, role)?.is_some();
    Ok(match measurement.stage {
        Stage::Measuring | Stage::Grace if role == Role::Supplier && lacks_readings(frame, &measurement)? => {
            Risk::Readings
        }
        Stage::Stating if role != Role::Arbiter && !has_stated => Risk::Statement,
        Stage::Collecting | Stage::Ruling if has_stated => Risk::Arbiter,
        Stage::Collecting | Stage::Ruling => Risk::Statement,
        _ => Risk::Calm,
    })
}

/// For a private device, the chain shows only whether its stream has a recent batch.
fn lacks_readings(frame: &mut Frame<'_>, measurement: &Measurement) -> Result<bool> {
    let (terms, interval) = (&measurement.terms, u64::from(measurement.terms.interval));
    let due = frame.call().block_timestamp.saturating_sub(interval.saturating_mul(2));
    if !measurement.is_private() && terms.is_total() {
        return Metering::load(frame, measurement.id)?.lacks_readings(&mut measurement.cells(frame), due);
    }
    if !measurement.is_private() {
        return Ok(measurement.tally(frame).outcome(due)?.gapSeconds != 0);
    }
    let latest = match private::stream(frame, terms.thing)?.batches {
        0 => 0,
        last => private::batch(frame, terms.thing, last)?.blockTime,
    };
    Ok(latest.max(terms.startTime).saturating_add(interval) < due.min(terms.endTime))
}
