//! The functions of `IMeasurements`.
use super::{
    Roster, confirmation,
    record::{Measurement, Role},
    terms,
    totals::{self, Metering},
};
use crate::{
    Access, Frame,
    error::{no_value, not_authorized},
    things::{Result, counts, entry::Thing},
};
use alloy_primitives::Bytes;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IMeasurements::{self as abi, MeasurementFault, Outcome, Participant, Progress, Stage},
    ITotals::{TotalApproved, TotalFault},
};

/// Executes a function of `IMeasurements`, or else of `ITotals`.
pub(in crate::things) fn call(frame: &mut Frame<'_>, selector: [u8; 4]) -> Result<Bytes> {
    use Access::{Payable, View, Write};
    match selector {
        abi::createMeasurementCall::SELECTOR => frame.dispatch(Write, create),
        abi::approveMeasurementCall::SELECTOR => frame.dispatch(Write, approve),
        abi::confirmMeasurementCall::SELECTOR => frame.dispatch(Payable, confirmation::confirm),
        abi::cancelMeasurementCall::SELECTOR => frame.dispatch(Write, cancel),
        abi::submitStatementCall::SELECTOR => frame.dispatch(Write, submit_statement),
        abi::countReadingsCall::SELECTOR => frame.dispatch(Write, counts::count_readings),
        abi::termsOfCall::SELECTOR => {
            frame.dispatch(View, |frame, call: abi::termsOfCall| Ok(Measurement::load(frame, call.measurement)?.terms))
        }
        abi::progressOfCall::SELECTOR => {
            frame.dispatch(View, |frame, call: abi::progressOfCall| progress(frame, call.measurement))
        }
        abi::outcomeOfCall::SELECTOR => frame.dispatch(View, outcome_of),
        _ => totals::call(frame, selector),
    }
}

fn create(frame: &mut Frame<'_>, call: abi::createMeasurementCall) -> Result<u64> {
    let members = terms::check(frame, &call.terms)?;
    Measurement::create(frame, call.terms, members, 0)
}

fn approve(frame: &mut Frame<'_>, call: abi::approveMeasurementCall) -> Result<abi::approveMeasurementReturn> {
    let (mut measurement, caller) = (Measurement::load(frame, call.measurement)?, frame.call().caller);
    let thing = Thing::load_any(frame, measurement.terms.thing)?;
    if caller != measurement.terms.supplier || caller != thing.owner() {
        return Err(not_authorized(caller));
    }
    measurement.require_stage(measurement.stage == Stage::Proposed)?;
    // The thing's key may have changed since the proposal. An account never changes its member.
    let [_, customer, arbiter] = match measurement.terms.is_total() {
        true => Metering::load(frame, measurement.id)?.check(frame)?,
        false => terms::check(frame, &measurement.terms)?,
    };
    frame.charge(frame.rules().gas.measurement_timers)?;
    measurement.enter(frame, Stage::Measuring)?;
    if !thing.is_private() {
        Roster::Public.push(frame, measurement.id)?;
    }
    // A total uses few of its readings, and counting them all would add about a quarter to the gas of each message.
    if !thing.is_private() && !measurement.terms.is_total() {
        counts::start(frame, measurement.terms.thing)?;
    }
    let event =
        abi::MeasurementApproved { measurement: measurement.id, customerMember: customer, arbiterMember: arbiter };
    frame.emit(THINGS_ADDRESS, &event)?;
    if measurement.terms.is_total() {
        frame.emit(THINGS_ADDRESS, &TotalApproved { measurement: measurement.id, thing: measurement.terms.thing })?;
    }
    Ok(abi::approveMeasurementReturn {})
}

fn cancel(frame: &mut Frame<'_>, call: abi::cancelMeasurementCall) -> Result<abi::cancelMeasurementReturn> {
    let (mut measurement, caller) = (Measurement::load(frame, call.measurement)?, frame.call().caller);
    if caller != measurement.creator {
        return Err(not_authorized(caller));
    }
    measurement.require_stage(!measurement.is_over())?;
    measurement.enter(frame, Stage::Canceled)?;
    frame.emit(THINGS_ADDRESS, &abi::MeasurementCanceled { measurement: measurement.id })?;
    Ok(abi::cancelMeasurementReturn {})
}

fn submit_statement(frame: &mut Frame<'_>, call: abi::submitStatementCall) -> Result<abi::submitStatementReturn> {
    let mut measurement = Measurement::load(frame, call.measurement)?;
    if measurement.pay_late_arbiter(frame)? {
        return Ok(abi::submitStatementReturn {});
    }
    totals::require(!measurement.terms.is_total(), TotalFault::Kind)?;
    let role = measurement.stating_role(frame)?;
    // A contract computes with both parties' statements, so an absurd one must not be able to make it revert.
    let (statement, period) = (call.statement, measurement.terms.startTime..measurement.terms.endTime);
    let fits = statement.exposedSeconds.saturating_add(statement.gapSeconds) <= period.end.saturating_sub(period.start)
        && (statement.arrivalTime == 0 || period.contains(&statement.arrivalTime));
    terms::require(fits, MeasurementFault::Statement)?;
    measurement.state_outcome(frame, role, &statement)?;
    let member = measurement.member(role);
    frame.emit(THINGS_ADDRESS, &abi::StatementSubmitted { measurement: measurement.id, member, statement })?;
    Ok(abi::submitStatementReturn {})
}

fn outcome_of(frame: &mut Frame<'_>, call: abi::outcomeOfCall) -> Result<Outcome> {
    let measurement = Measurement::load(frame, call.measurement)?;
    totals::require(!measurement.terms.is_total(), TotalFault::Kind)?;
    let is_final = measurement.stage == Stage::Final;
    if measurement.is_private() {
        measurement.require_stage(is_final)?;
        let ruling = measurement.statement(frame, Role::Arbiter)?;
        return ruling.or(measurement.statement(frame, Role::Supplier)?).ok_or_else(no_value);
    }
    measurement.require_stage(!matches!(measurement.stage, Stage::Proposed | Stage::Canceled))?;
    let time = if is_final { u64::MAX } else { frame.call().block_timestamp };
    measurement.tally(frame).outcome(time)
}

/// Returns the stage of a measurement and the statements so far.
///
/// # Errors
/// Returns an error if it does not exist or the state cannot be read.
pub fn progress(frame: &mut Frame<'_>, id: u64) -> Result<Progress> {
    let measurement = Measurement::load(frame, id)?;
    let mut participant = |role| -> Result<Participant> {
        let (member, statement) = (measurement.member(role), measurement.statement(frame, role)?);
        Ok(Participant { member, hasStated: statement.is_some(), statement: statement.unwrap_or_default() })
    };
    Ok(Progress {
        creator: measurement.creator,
        stage: measurement.stage,
        deadline: measurement.timer,
        closedAt: measurement.closed_at,
        lastBatch: measurement.last_batch,
        supplier: participant(Role::Supplier)?,
        customer: participant(Role::Customer)?,
        arbiter: participant(Role::Arbiter)?,
        needsConfirmation: measurement.needs_confirmation,
        rulingDeposit: measurement.deposit,
    })
}
