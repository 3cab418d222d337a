//! The life cycle of a request, from its creation to its callback.
//!
//! ```text
//! Pending, Queued --report--> Settled --callback--> Fulfilled | Failed
//!        |                       ^                 \-> Parked --retryCallback--> Settled
//!        |--deadline--> Expired  '- the callback is a scheduled call
//!        '--cancel----> Canceled
//! ```
//!
//! Creating a request reserves its maximum cost: the callback's gas at `maxFeePerGas`, plus the fetch fee. The report
//! distributes the fee, and the callback pays for the gas that it uses. The rest is released when the request ends.
mod aggregation;
mod challenge;
mod create;
pub(super) mod fleet;
mod list;
mod record;
mod removal;
mod report;
mod response;
mod source;

pub(super) use challenge::challenge_of;
pub use challenge::keep_parent_hash;
pub(crate) use create::fetch;
pub(super) use create::{quote, request};
pub(super) use list::{of_gateway, pending};
pub(super) use record::Request;
pub use removal::remove_finished;
pub(super) use report::report;
pub use source::ContentRange;
pub(crate) use source::RequestSource;

use super::{
    CALLBACK_OVERHEAD_GAS_WORST,
    IThings::{self, Operation, ReportFault, Status},
    Result,
    backoff::Backoff,
    balances, custom,
    entry::Thing,
    queue::{self, ScheduledCall},
    quotas,
    signatures::{digest_in, gateway_counts, signer},
    wheel,
};
use crate::{
    Frame, PrecompileError,
    error::{limit_exceeded, not_authorized},
    governance::{self, Parameter},
};
use alloy_primitives::{Address, Bytes, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{Custody, IPrecompile::Limit};
use record::Callback;

/// The failure code of a request whose deadline passed.
pub(super) const TIMEOUT: u16 = 1;
/// The failure code of a malformed response, and of a provider's stale payload.
pub(super) const INVALID: u16 = 4;
/// The failure code of a result that exceeds `maxResultBytes`.
pub(super) const TOO_LARGE: u16 = 5;
/// The failure code of a request whose gateways cannot reach a quorum.
pub(super) const NO_QUORUM: u16 = 6;
/// The failure code of a response that the mapping rejects.
pub(super) const MAPPING_FAILED: u16 = 8;
/// The highest failure code.
pub(super) const CODE_MAX: u16 = 9;

fn wrong_status(status: Status) -> PrecompileError {
    custom(&IThings::WrongStatus { status })
}

fn invalid_report(fault: ReportFault) -> PrecompileError {
    custom(&IThings::InvalidReport { fault })
}

/// Loads the request's thing. Reverts if the generation that the request was created for has ended.
fn current_thing(frame: &mut Frame<'_>, request: &Request) -> Result<Thing> {
    let name = request.thing(frame)?;
    let generation = request.generation(frame)?;
    let thing = Thing::find(frame, name)?.filter(|thing| thing.generation() == generation);
    thing.ok_or_else(|| invalid_report(ReportFault::Superseded))
}

fn transition(frame: &mut Frame<'_>, request: &mut Request, status: Status) -> Result<()> {
    request.set_status(frame, status)?;
    let (code, hash) = request.outcome(frame)?;
    let event = IThings::StatusChanged { requestId: request.id, status, code, resultHash: hash };
    frame.emit(THINGS_ADDRESS, &event)
}

/// Ends the request's reservation, of which `spent` is debited.
fn release(frame: &mut Frame<'_>, request: &Request, spent: U256) -> Result<()> {
    let reserved = request.reserved(frame)?;
    balances::release(frame, request.requester(), reserved, spent)?;
    request.set_reserved(frame, U256::ZERO)
}

pub(super) fn cancel(frame: &mut Frame<'_>, call: IThings::cancelCall) -> Result<IThings::cancelReturn> {
    let mut request = Request::load(frame, call.requestId)?;
    let caller = frame.call().caller;
    if request.requester() != caller {
        return Err(not_authorized(caller));
    }
    if !request.is_open() {
        return Err(wrong_status(request.status()));
    }
    list::close(frame, &request)?;
    release(frame, &request, U256::ZERO)?;
    transition(frame, &mut request, Status::Canceled)?;
    Ok(IThings::cancelReturn {})
}

pub(super) fn queue(frame: &mut Frame<'_>, call: IThings::queueCall) -> Result<IThings::queueReturn> {
    let mut request = Request::load(frame, call.requestId)?;
    request.check_single()?;
    if request.status() != Status::Pending {
        return Err(wrong_status(request.status()));
    }
    if !request.thing(frame)?.is_zero() {
        current_thing(frame, &request)?;
    }
    let signed = Custody { requestHash: request.binding(frame)?.requestHash };
    let digest = digest_in(frame, &signed)?;
    let gateways = request.gateways(frame)?;
    let gateway = match signer(frame, digest, &call.signature)? {
        Some(gateway) if gateways.contains(&gateway) && gateway_counts(frame, gateway)? => gateway,
        _ => return Err(custom(&IThings::InvalidProof {})),
    };
    let caller = frame.call().caller;
    // A gateway sends a command only if its own transaction has won, so a copy of its claim would block the command.
    if request.operation() != Operation::ReadProperty && caller != gateway {
        return Err(not_authorized(caller));
    }
    transition(frame, &mut request, Status::Queued)?;
    Ok(IThings::queueReturn {})
}

/// Retries a callback with the same gas limit or a higher one, or lets a postponed one pay the base fee.
pub(super) fn retry_callback(
    frame: &mut Frame<'_>,
    call: IThings::retryCallbackCall,
) -> Result<IThings::retryCallbackReturn> {
    let request = Request::load(frame, call.requestId)?;
    // Planning clears the backoff, so a postponed callback has no system transaction in this block yet.
    if request.callback() != Callback::None && request.backoff(frame)?.count > 0 {
        let base_fee = frame.call().base_fee;
        release(frame, &request, U256::ZERO)?;
        request.raise_max_fee(frame, base_fee)?;
        request.set_backoff(frame, Backoff::default())?;
    } else {
        check_parked(frame, &request)?;
    }

    if call.callbackGas > frame.rules().limits.callback_gas_max {
        return Err(limit_exceeded(Limit::CallbackGas, frame.rules().limits.callback_gas_max));
    }
    if u64::from(call.callbackGas) < request.callback_gas(frame)? {
        // Otherwise any account could make the next retry fail too.
        return Err(custom(&IThings::InvalidRequest { fault: IThings::RequestFault::LowerCallbackGas }));
    }
    request.set_callback_gas(frame, call.callbackGas)?;

    let caller = frame.call().caller;
    let value = frame.call().value;
    // A third party must not spend the requester's quota or funds.
    if !quotas::may_spend(frame, caller, request.requester())? {
        return Err(not_authorized(caller));
    }
    let price = request.callback_price(frame)?;
    if caller != request.requester() && value < price {
        return Err(custom(&IThings::Underfunded { needed: price }));
    }

    balances::fund(frame, request.requester(), value)?;
    repeat_callback(frame, request)?;
    Ok(IThings::retryCallbackReturn {})
}

fn check_parked(frame: &mut Frame<'_>, request: &Request) -> Result<()> {
    match request.status() {
        // Its expiry may already be planned in this block, with too little gas for a callback.
        Status::Parked if is_retention_over(frame, request)? => Err(wrong_status(Status::Expired)),
        Status::Parked => Ok(()),
        status => Err(wrong_status(status)),
    }
}

/// Returns whether the retention period of a parked request has ended.
fn is_retention_over(frame: &mut Frame<'_>, request: &Request) -> Result<bool> {
    Ok(frame.call().block_timestamp > request.parked_until(frame)?)
}

fn repeat_callback(frame: &mut Frame<'_>, mut request: Request) -> Result<()> {
    let wei = request.callback_price(frame)?;
    balances::reserve(frame, request.requester(), wei)?;
    request.set_reserved(frame, wei)?;
    if request.status() == Status::Parked {
        request.set_callback(frame, Callback::Result)?;
        transition(frame, &mut request, Status::Settled)?;
    }
    queue::push(frame, request.requester(), ScheduledCall::Request(request.id))
}

/// Returns the gas limit and maximum gas price of the request's scheduled call, or `None` if nothing is left to do.
pub(super) fn due(frame: &mut Frame<'_>, id: U256) -> Result<Option<(u64, U256)>> {
    let Some(request) = Request::find(frame, id)? else { return Ok(None) };
    match request.status() {
        Status::Settled => Ok(Some((request.callback_gas(frame)?, request.max_fee(frame)?))),
        Status::Expired if request.callback() != Callback::None => {
            Ok(Some((request.callback_gas(frame)?, request.max_fee(frame)?)))
        }
        // The request was parked again after this queue entry was created.
        Status::Parked if !is_retention_over(frame, &request)? => Ok(None),
        // Expiring a request is free.
        Status::Pending | Status::Queued | Status::Parked => Ok(Some((0, U256::MAX))),
        _ => Ok(None),
    }
}

/// Starts the request's system transaction. Returns the calldata for the requester if there is a callback to run.
pub(super) fn start_call(frame: &mut Frame<'_>, id: U256) -> Result<Option<(Request, Bytes)>> {
    let Some(mut request) = Request::find(frame, id)? else { return Ok(None) };
    match request.status() {
        Status::Pending | Status::Queued => {
            list::close(frame, &request)?;
            request.set_outcome(frame, TIMEOUT, &[])?;
            let callback = if request.on_failure(frame)?.is_zero() { Callback::None } else { Callback::Failure };
            request.set_callback(frame, callback)?;
            transition(frame, &mut request, Status::Expired)?;
            match callback {
                Callback::None => release(frame, &request, U256::ZERO)?,
                _ => queue::push(frame, request.requester(), ScheduledCall::Request(id))?,
            }
            return Ok(None);
        }
        Status::Parked if !is_retention_over(frame, &request)? => return Ok(None),
        Status::Parked => {
            request.drop_result(frame)?;
            transition(frame, &mut request, Status::Expired)?;
            return Ok(None);
        }
        _ => {}
    }
    let (code, _) = request.outcome(frame)?;
    let input = match request.callback() {
        Callback::Result => {
            let mut input = request.on_result(frame)?.to_vec();
            let result = request.result(frame)?;
            frame.charge_words(result.len(), frame.rules().gas.abi_word)?;
            input.extend((id, result).abi_encode_params());
            input
        }
        Callback::Failure => {
            let mut input = request.on_failure(frame)?.to_vec();
            input.extend((id, U256::from(code)).abi_encode_params());
            input
        }
        Callback::None => return finish_withheld(frame, &mut request).map(|()| None),
    };
    Ok(Some((request, input.into())))
}

/// Cancels the callback of a request whose system transaction is planned, because the requester may not run it.
pub(super) fn withhold_callback(frame: &mut Frame<'_>, id: U256) -> Result<()> {
    Request::load(frame, id)?.set_callback(frame, Callback::None)
}

/// Closes a request whose callback was withheld as if the callback had failed, so that a result can still be retried.
fn finish_withheld(frame: &mut Frame<'_>, request: &mut Request) -> Result<()> {
    release(frame, request, U256::ZERO)?;
    match (request.status(), request.outcome(frame)?.0) {
        (Status::Settled, 0) => park(frame, request),
        (Status::Settled, _) => transition(frame, request, Status::Failed),
        _ => Ok(()),
    }
}

/// Finishes the request's system transaction. `wei` is the cost of its gas. Returns the part that the reservation
/// covered.
pub(super) fn finish_call(frame: &mut Frame<'_>, id: U256, succeeded: bool, wei: U256, gas_used: u64) -> Result<U256> {
    let mut request = Request::load(frame, id)?;
    let worst = CALLBACK_OVERHEAD_GAS_WORST.saturating_add(request.callback_gas(frame)?);
    quotas::give_back(frame, request.requester(), worst.saturating_sub(gas_used))?;
    let paid = wei.min(request.reserved(frame)?);
    release(frame, &request, paid)?;
    let callback = request.callback();
    request.set_callback(frame, Callback::None)?;
    match (callback, succeeded) {
        // An expired request stays expired, whether or not its callback succeeded.
        (Callback::Failure, _) if request.status() == Status::Expired => {}
        (Callback::Failure, _) => transition(frame, &mut request, Status::Failed)?,
        (_, true) => transition(frame, &mut request, Status::Fulfilled)?,
        (_, false) => park(frame, &mut request)?,
    }
    Ok(paid)
}

fn park(frame: &mut Frame<'_>, request: &mut Request) -> Result<()> {
    let number = frame.call().block_number;
    let retention = governance::value_at(frame, Parameter::ParkedSeconds, number)?;
    let until = frame.call().block_timestamp.saturating_add(retention).min(wheel::TIME_MAX.saturating_sub(1));
    request.set_parked_until(frame, until)?;
    wheel::put(frame, until.saturating_add(1), request.requester(), ScheduledCall::Request(request.id))?;
    transition(frame, request, Status::Parked)
}

pub(super) fn request_of(frame: &mut Frame<'_>, call: IThings::requestOfCall) -> Result<IThings::requestOfReturn> {
    let request = Request::load(frame, call.requestId)?;
    Ok(IThings::requestOfReturn {
        requester: request.requester(),
        request_: request.to_abi(frame)?,
        created: request.created(frame)?,
    })
}

/// Returns the data source of a request.
pub(super) fn source_of(frame: &mut Frame<'_>, id: U256) -> Result<RequestSource> {
    Request::load(frame, id)?.source(frame)
}

/// Returns the generation of the thing that a request was created for.
pub(super) fn generation_of(frame: &mut Frame<'_>, id: U256) -> Result<u64> {
    Request::load(frame, id)?.generation(frame)
}

/// Returns the gateways that a request was created with.
pub(super) fn gateways_of(frame: &mut Frame<'_>, id: U256) -> Result<Vec<Address>> {
    Request::load(frame, id)?.gateways(frame)
}

pub(super) fn status_of(frame: &mut Frame<'_>, call: IThings::statusOfCall) -> Result<IThings::statusOfReturn> {
    let request = Request::load(frame, call.requestId)?;
    let (code, hash) = request.outcome(frame)?;
    Ok(IThings::statusOfReturn { status: request.status(), code, resultHash: hash })
}

pub(super) fn result_of(frame: &mut Frame<'_>, call: IThings::resultOfCall) -> Result<Bytes> {
    Request::load(frame, call.requestId)?.result(frame)
}

/// Returns the maximum cost of a callback in wei.
fn callback_price(gas: u64, max_fee: U256) -> U256 {
    U256::from(CALLBACK_OVERHEAD_GAS_WORST.saturating_add(gas)).saturating_mul(max_fee)
}
