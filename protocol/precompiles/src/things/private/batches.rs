//! Commitments to batches.
use super::{StreamRecord, abi, tenures};
use crate::{
    Frame,
    error::{limit_exceeded, not_authorized},
    things::{
        Result, TrustLevel, custom,
        observations::latest_ms,
        refunds::{Refunds, calldata_gas},
        triggers::{AcceptedMessage, Inbox},
    },
};
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    IPrivateStreams::CommitmentFault,
    private::{BatchHeader, layout::Counters},
};

fn check(frame: &Frame<'_>, call: &abi::commitCall) -> Result<()> {
    let invalid = |fault| Err(custom(&abi::InvalidCommitment { fault }));
    let is_heartbeat = call.count == 0;
    if is_heartbeat != call.root.is_zero() || (is_heartbeat && (call.firstMs, call.lastMs) != (0, 0)) {
        return invalid(CommitmentFault::Malformed);
    }
    if call.firstMs > call.lastMs {
        return invalid(CommitmentFault::InvalidSpan);
    }
    let limits = &frame.rules().limits;
    let lead_ms = limits.private_lead_ms_max;
    if call.lastMs > latest_ms(frame).saturating_add(lead_ms) {
        return Err(limit_exceeded(Limit::ClockSkewMs, limits.observed_ahead_ms_max.saturating_add(lead_ms)));
    }
    let maximum = limits.private_messages_max;
    if call.count > maximum { Err(limit_exceeded(Limit::PrivateMessages, maximum)) } else { Ok(()) }
}

pub(super) fn commit(frame: &mut Frame<'_>, call: abi::commitCall, inbox: &mut Inbox) -> Result<u64> {
    let mut refunds = Refunds::start(frame, calldata_gas(frame, &call.abi_encode()));
    let gateway = frame.call().caller;
    let now = frame.call().block_timestamp;
    let stream = StreamRecord::registered(frame, call.stream)?;
    if !stream.entry.gateways(frame)?.contains(&gateway) {
        return Err(not_authorized(gateway));
    }
    check(frame, &call)?;

    // A heartbeat has no messages. It stores no batch, and only advances the time of the last commitment.
    let mut counters = Counters { last_commit_time: now, ..stream.counters(frame)? };
    let mut batch = 0;
    let mut sequence = 0;
    if call.count > 0 {
        stream.append(frame, &mut counters, &call)?;
        batch = counters.batches;
        sequence = call.sequence;
    }
    stream.set_counters(frame, counters)?;
    tenures::settle(frame, &stream, gateway)?;
    let event = abi::Committed { stream: stream.name, gateway, batch, sequence, root: call.root, count: call.count };
    frame.emit(THINGS_ADDRESS, &event)?;

    // The chain sees no readings, so the stream's triggers get one message without observations.
    let message = AcceptedMessage {
        name: stream.name,
        thing: stream.entry,
        mapping: B256::ZERO,
        trust_level: TrustLevel::Gateway,
        time_ms: now.saturating_mul(1_000),
        sequence: 0,
        possible_duplicate: false,
    };
    inbox.add(message, None);

    refunds.end_message(frame, Some(stream.entry.owner()), 0);
    refunds.pay(frame)?;
    Ok(batch)
}

/// Returns the header of a batch. Batches are numbered from 1.
///
/// # Errors
/// Returns an error if it does not exist or the state cannot be read.
pub fn batch(frame: &mut Frame<'_>, stream: B256, number: u64) -> Result<BatchHeader> {
    StreamRecord::load(frame, stream)?.batch(frame, number)
}

/// Returns the sequence number of a gateway's last batch, or zero.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn sequence(frame: &mut Frame<'_>, stream: B256, gateway: Address) -> Result<u64> {
    StreamRecord::load(frame, stream)?.sequence(frame, gateway)
}
