//! The functions of `ITotals`.
use super::{Metering, definitions, require};
use crate::{
    Access, Frame, PrecompileError,
    error::{limit_exceeded, not_authorized},
    slots::word,
    things::{
        Result,
        measurements::{
            record::{Measurement, Role},
            terms,
        },
        private,
    },
};
use alloy_primitives::Bytes;
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IMeasurements::{MeasurementFault, Stage},
    IPrecompile::Limit,
    ITotals::{self as abi, Total, TotalFault},
};

/// Executes a function of `ITotals`, or else of `IPrivateStreams`.
pub(in crate::things::measurements) fn call(frame: &mut Frame<'_>, selector: [u8; 4]) -> Result<Bytes> {
    use Access::{View, Write};
    match selector {
        abi::defineTariffCall::SELECTOR => {
            definitions::charge(frame)?;
            frame.dispatch(Write, definitions::define_tariff)
        }
        abi::defineMetersCall::SELECTOR => {
            definitions::charge(frame)?;
            frame.dispatch(Write, definitions::define_meters)
        }
        abi::createTotalCall::SELECTOR => frame.dispatch(Write, create),
        abi::declareExchangeCall::SELECTOR => frame.dispatch(Write, declare_exchange),
        abi::submitTotalsCall::SELECTOR => frame.dispatch(Write, submit_totals),
        abi::openCorrectionsCall::SELECTOR => frame.dispatch(Write, open_corrections),
        abi::tariffOfCall::SELECTOR => {
            frame.dispatch(View, |frame, call: abi::tariffOfCall| definitions::tariff(frame, call.id))
        }
        abi::metersOfCall::SELECTOR => frame.dispatch(View, meters_of),
        abi::totalTermsOfCall::SELECTOR => frame
            .dispatch(View, |frame, call: abi::totalTermsOfCall| Ok(Metering::load(frame, call.measurement)?.terms)),
        abi::exchangesOfCall::SELECTOR => frame
            .dispatch(View, |frame, call: abi::exchangesOfCall| Ok(Metering::load(frame, call.measurement)?.exchanges)),
        abi::statedTotalsOfCall::SELECTOR => frame.dispatch(View, stated_totals_of),
        abi::totalsOfCall::SELECTOR => frame.dispatch(View, totals_of),
        abi::reportTotalsCall::SELECTOR => frame.dispatch(Write, report_totals),
        _ => private::call(frame, selector),
    }
}

fn meters_of(frame: &mut Frame<'_>, call: abi::metersOfCall) -> Result<Vec<abi::Meter>> {
    let meters = definitions::meters(frame, call.id)?;
    frame.charge(frame.rules().gas.trigger_step.saturating_mul(meters.len() as u64)).map(|()| meters)
}

fn load(frame: &mut Frame<'_>, id: u64) -> Result<Measurement> {
    let measurement = Measurement::load(frame, id)?;
    require(measurement.terms.is_total(), TotalFault::Kind).map(|()| measurement)
}

/// Loads a total that the caller has created.
fn load_own(frame: &mut Frame<'_>, id: u64) -> Result<Measurement> {
    let (measurement, caller) = (load(frame, id)?, frame.call().caller);
    if caller == measurement.creator { Ok(measurement) } else { Err(not_authorized(caller)) }
}

fn create(frame: &mut Frame<'_>, call: abi::createTotalCall) -> Result<u64> {
    let metering = Metering::new(frame, call.terms.clone(), Vec::new())?;
    let members = metering.check(frame)?;
    let measurement = Measurement::create(frame, metering.common_terms(), members, metering.meters.len())?;
    metering.save(frame, measurement)?;
    frame.emit(THINGS_ADDRESS, &abi::TotalCreated { measurement, terms: call.terms })?;
    Ok(measurement)
}

fn declare_exchange(frame: &mut Frame<'_>, call: abi::declareExchangeCall) -> Result<abi::declareExchangeReturn> {
    let measurement = load_own(frame, call.measurement)?;
    measurement.require_stage(matches!(measurement.stage, Stage::Measuring | Stage::Grace))?;
    let mut metering = Metering::load(frame, measurement.id)?;
    metering.declare(frame, call.exchange.clone())?;
    metering.save(frame, measurement.id)?;
    frame.emit(THINGS_ADDRESS, &abi::MeterExchanged { measurement: measurement.id, exchange: call.exchange })?;
    Ok(abi::declareExchangeReturn {})
}

fn submit_totals(frame: &mut Frame<'_>, call: abi::submitTotalsCall) -> Result<abi::submitTotalsReturn> {
    let mut measurement = load(frame, call.measurement)?;
    if measurement.pay_late_arbiter(frame)? {
        return Ok(abi::submitTotalsReturn {});
    }
    let role = measurement.stating_role(frame)?;
    let meters = Metering::load(frame, measurement.id)?.meters.len();
    terms::require(call.totals.len() == meters, MeasurementFault::Statement)?;
    let hash = frame.keep_content(call.totals.abi_encode())?;
    let event =
        abi::TotalsSubmitted { measurement: measurement.id, member: measurement.member(role), totalsHash: hash };
    frame.emit(THINGS_ADDRESS, &event)?;
    measurement.state(frame, role, word(hash))?;
    Ok(abi::submitTotalsReturn {})
}

fn open_corrections(frame: &mut Frame<'_>, call: abi::openCorrectionsCall) -> Result<abi::openCorrectionsReturn> {
    let mut measurement = load_own(frame, call.measurement)?;
    measurement.require_stage(measurement.stage == Stage::Final)?;
    let maximum = frame.rules().limits.response_seconds_max;
    if call.correctionSeconds > maximum {
        return Err(limit_exceeded(Limit::ResponseSeconds, maximum));
    }
    frame.charge(frame.rules().gas.measurement_timers)?;
    measurement.start_deadline(frame, call.correctionSeconds).map(|()| abi::openCorrectionsReturn {})
}

fn stated(frame: &mut Frame<'_>, measurement: &Measurement, role: Role) -> Result<Vec<Total>> {
    let Some(blob) = definitions::blob_at(frame, measurement.statement_slot(role))? else { return Ok(Vec::new()) };
    Vec::<Total>::abi_decode(&blob).map_err(PrecompileError::internal)
}

fn stated_totals_of(frame: &mut Frame<'_>, call: abi::statedTotalsOfCall) -> Result<Vec<Total>> {
    let measurement = load(frame, call.measurement)?;
    let role = match call.role {
        abi::Role::Supplier => Role::Supplier,
        abi::Role::Customer => Role::Customer,
        _ => Role::Arbiter,
    };
    stated(frame, &measurement, role)
}

fn totals_of(frame: &mut Frame<'_>, call: abi::totalsOfCall) -> Result<Vec<Total>> {
    let (measurement, first, count) = (load(frame, call.measurement)?, call.first as usize, call.count as usize);
    measurement.require_stage(measurement.stage == Stage::Final)?;
    if !measurement.is_private() {
        return Metering::load(frame, measurement.id)?.totals(&mut measurement.cells(frame), first, count);
    }
    let role = if measurement.statement(frame, Role::Arbiter)?.is_some() { Role::Arbiter } else { Role::Supplier };
    Ok(stated(frame, &measurement, role)?.into_iter().skip(first).take(count).collect())
}

fn report_totals(frame: &mut Frame<'_>, call: abi::reportTotalsCall) -> Result<Vec<Total>> {
    let abi::reportTotalsCall { measurement, first, count } = call;
    let totals = totals_of(frame, abi::totalsOfCall { measurement, first, count })?;
    let event = abi::TotalsReported { measurement, first, totals };
    frame.emit(THINGS_ADDRESS, &event).map(|()| event.totals)
}
