//! Settles a request. Any account can submit the report, because only the proof matters.
use super::{
    CODE_MAX, NO_QUORUM, Request, aggregation, current_thing, invalid_report, list,
    record::Callback,
    release,
    response::{self, RequestOutcome},
    transition, wrong_status,
};
use crate::{
    Frame,
    error::check_limit,
    things::{
        IThings::{self, Aggregation, ReportFault, Status},
        Result, balances,
        queue::{self, ScheduledCall},
        triggers::Inbox,
    },
};
use alloy_primitives::{Address, U256};
use pervade_contracts::IPrecompile::Limit;

pub(in crate::things) fn report(
    frame: &mut Frame<'_>,
    call: IThings::reportCall,
    inbox: &mut Inbox,
) -> Result<IThings::reportReturn> {
    let mut request = Request::load(frame, call.requestId)?;
    request.check_single()?;
    check_open(frame, &request)?;
    // Content is verified against its identifier. Only a failure to find it needs signatures.
    let proves_itself = call.code == 0 && request.is_content(frame)?;
    check_outcome(frame, &request, &call, proves_itself)?;
    let proof = aggregation::Proof::decode(frame, &call.proof)?;
    let (signers, observed_at_ms) = if proves_itself {
        (Vec::new(), frame.call().block_timestamp.saturating_mul(1_000))
    } else {
        if call.code == 0 {
            current_thing(frame, &request)?;
        }
        (aggregation::signers(frame, &request, &call, &proof)?, proof.observed_at_ms())
    };
    let outcome = match call.code {
        0 => response::resolve(frame, &request, &call.result, observed_at_ms)?,
        code => RequestOutcome::without_result(code),
    };
    settle(frame, &mut request, &outcome, &signers, proof.relayer)?;
    response::record(frame, &request, &outcome, observed_at_ms, inbox)?;
    Ok(IThings::reportReturn {})
}

/// Reverts unless the request can still get an outcome.
pub(super) fn check_open(frame: &mut Frame<'_>, request: &Request) -> Result<()> {
    if !request.is_open() {
        return Err(wrong_status(request.status()));
    }
    if frame.call().block_timestamp > request.deadline(frame)? {
        return Err(wrong_status(Status::Expired));
    }
    Ok(())
}

/// Stores the outcome, pays the fee and schedules the callback.
pub(super) fn settle(
    frame: &mut Frame<'_>,
    request: &mut Request,
    outcome: &RequestOutcome,
    signers: &[Address],
    relayer: Address,
) -> Result<()> {
    list::close(frame, request)?;
    pay_fee(frame, request, signers, relayer)?;
    request.set_outcome(frame, outcome.code, &outcome.result)?;
    let callback = match outcome.code {
        0 => Callback::Result,
        _ if request.on_failure(frame)?.is_zero() => Callback::None,
        _ => Callback::Failure,
    };
    request.set_callback(frame, callback)?;
    transition(frame, request, Status::Settled)?;
    if callback == Callback::None {
        release(frame, request, U256::ZERO)?;
        transition(frame, request, Status::Failed)?;
    } else {
        queue::push(frame, request.requester(), ScheduledCall::Request(request.id))?;
    }
    Ok(())
}

fn check_outcome(
    frame: &mut Frame<'_>,
    request: &Request,
    call: &IThings::reportCall,
    proves_itself: bool,
) -> Result<()> {
    if call.code > CODE_MAX || (call.code != 0 && !call.result.is_empty()) {
        return Err(invalid_report(ReportFault::MalformedFailure));
    }
    if call.code == NO_QUORUM && !matches!(request.aggregation(), Aggregation::Identical | Aggregation::Median) {
        return Err(invalid_report(ReportFault::UnexpectedNoQuorum));
    }
    let max_bytes = match proves_itself {
        true => frame.rules().limits.content_proof_bytes_max,
        false => usize::try_from(request.max_result_bytes(frame)?)
            .unwrap_or(usize::MAX)
            .min(frame.rules().limits.request_result_bytes_max),
    };
    check_limit(Limit::ResultBytes, call.result.len(), max_bytes)
}

/// Splits the fetch fee equally among the signers and the relayer. The relayer also receives the remainder.
fn pay_fee(frame: &mut Frame<'_>, request: &Request, signers: &[Address], relayer: Address) -> Result<()> {
    let fee = request.fetch_fee(frame)?;
    if fee.is_zero() {
        return Ok(());
    }
    let reserved = request.reserved(frame)?;
    balances::release(frame, request.requester(), fee, fee)?;
    request.set_reserved(frame, reserved.saturating_sub(fee))?;
    let parts = U256::from(signers.len().saturating_add(1));
    let part = fee.checked_div(parts).unwrap_or_default();
    for signer in signers {
        balances::credit(frame, *signer, part)?;
    }
    let rest = fee.saturating_sub(part.saturating_mul(U256::from(signers.len())));
    balances::credit(frame, relayer, rest)
}
