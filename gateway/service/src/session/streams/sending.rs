//! Sends the publisher's batches as transactions.
use crate::{
    GatewayError,
    funds::FundsMonitor,
    limits::{IN_FLIGHT_MAX, IN_FLIGHT_REQUESTS_MAX},
    publisher::{Capacity, Hold, Publisher, Refusal, Submission, encode_signed},
    session::{
        SessionContext,
        sender::{TransactionLabel, TransactionPurpose, TransactionSender},
    },
    transactions::{Call, GAS_MAX, gas_limit},
};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use pervade_rpc_types::HoldReason;
use std::time::Instant;

/// The number of pending transactions that batches leave to requests.
const IN_FLIGHT_RESERVED: usize = IN_FLIGHT_MAX - IN_FLIGHT_REQUESTS_MAX;
/// The JSON-RPC error code of a call that reverts.
const REVERTED: i64 = 3;

/// Returns what the publisher may send. `first_nonce` is the first nonce since it was loaded.
pub(super) fn capacity(context: &SessionContext, sender: &TransactionSender, first_nonce: u64) -> Capacity {
    let batches = sender.transactions.count(|purpose| matches!(purpose, TransactionPurpose::Ingest(_)));
    let free = sender.transactions.capacity().min((IN_FLIGHT_MAX - IN_FLIGHT_RESERVED).saturating_sub(batches));
    let hold = |problem| Hold { reason: HoldReason::Budget, problem };
    Capacity {
        // New batches would only compete with those of an earlier process.
        transactions: if sender.transactions.has_reached(first_nonce) { free } else { 0 },
        gas_max: sender.transactions.gas_max(&context.head),
        constraint: sender.transactions.constraint(&context.head),
        exhausted: sender.spending.usage.held_back().map(|(tenant, problem)| (tenant, problem.map(hold))).collect(),
    }
}

/// Sends a batch. Returns the hash of its transaction, or the reason why there is none.
pub(super) async fn submit(
    context: &SessionContext,
    sender: &mut TransactionSender,
    publisher: &mut Publisher,
    submission: &Submission,
) -> Result<Result<B256, Refusal>, GatewayError> {
    if !sender.spending.usage.may_publish(submission.tenant) {
        return Ok(Err(Refusal::Postponed(None)));
    }
    let gas_max = sender.transactions.gas_max(&context.head);
    let gas = match submission.gas.filter(|gas| *gas <= gas_max) {
        Some(gas) => gas,
        None => {
            let estimate = match estimate(context, submission).await? {
                Ok(estimate) => estimate,
                Err(refusal) => return Ok(Err(refusal)),
            };
            publisher.on_estimate(submission, estimate);
            if estimate > gas_max {
                return Ok(Err(too_expensive(context, sender, submission)));
            }
            gas_limit(estimate).min(gas_max)
        }
    };
    if !submission.id.is_signed() && !submission.is_private {
        sender.spending.batches.insert(submission.id.hash, submission.encoded.clone());
    }
    let call = Call::things(calldata(submission, submission.confirmations.concat().into()), Some(gas));
    let label = TransactionLabel { kind: "batch", id: U256::from(submission.entries), tenant: submission.tenant };
    let error = match sender.send(context, call, TransactionPurpose::Ingest(submission.id), label).await {
        Ok(hash) => return Ok(Ok(hash)),
        Err(error) => error,
    };
    let problem = format!("the node rejects the gateway's transactions: {error}");
    let reason = if FundsMonitor::is_insufficient(&problem) { HoldReason::Funds } else { HoldReason::Node };
    sender.not_sent(context, error, label)?;
    Ok(Err(match sender.transactions.gas_max(&context.head) < gas {
        // The node has revealed its fee cap, so the next attempt will be sized for it.
        true => Refusal::Postponed(None),
        false => Refusal::Postponed(Some(Hold { reason, problem })),
    }))
}

/// Estimates a batch whose parent may not be on chain yet. From the zero address, `ingest` checks neither the parent nor
/// the confirmations of a stream's batch. A signed batch needs no parent, so it can have the exact estimate of
/// the gateway's own account.
async fn estimate(context: &SessionContext, submission: &Submission) -> Result<Result<u64, Refusal>, GatewayError> {
    let from = if submission.id.is_signed() || submission.is_private { context.own } else { Address::ZERO };
    let input = match submission.id.is_signed() {
        true => ingest(encode_signed(submission, B256::ZERO), Bytes::new()),
        false => calldata(submission, Bytes::new()),
    };
    match context.chain.estimate_gas(from, THINGS_ADDRESS, &input).await {
        Ok(gas) if gas <= GAS_MAX => Ok(Ok(gas)),
        Ok(gas) => Ok(Err(Refusal::Unexecutable(format!("it needs {gas} gas, and the limit is {GAS_MAX}")))),
        Err(GatewayError::Rpc { code, message, .. }) => {
            let is_batch_at_fault =
                code == REVERTED || message.contains("out of gas") || message.contains("gas required exceeds");
            let problem = format!("the node does not estimate the gateway's batches: {message}");
            Ok(Err(match is_batch_at_fault {
                true => Refusal::Unexecutable(message),
                false => Refusal::Postponed(Some(Hold { reason: HoldReason::Node, problem })),
            }))
        }
        Err(error) => Err(error),
    }
}

fn too_expensive(context: &SessionContext, sender: &mut TransactionSender, submission: &Submission) -> Refusal {
    let hold = sender.transactions.constraint(&context.head);
    let is_short_of_funds = hold.as_ref().is_some_and(|hold| hold.reason == HoldReason::Funds);
    if is_short_of_funds && sender.transactions.waiting() > 0 {
        // The pending transactions will return most of what they have reserved.
        return Refusal::Postponed(None);
    }
    if let Some(hold) =
        hold.as_ref().filter(|_| is_short_of_funds && (submission.entries == 1 || submission.is_private))
    {
        sender.spending.funds.record_shortage(&hold.problem, &context.status, Instant::now());
    }
    Refusal::TooExpensive(hold)
}

fn calldata(submission: &Submission, confirmations: Bytes) -> Bytes {
    if submission.is_private {
        return submission.encoded.clone();
    }
    ingest(submission.encoded.clone(), confirmations)
}

fn ingest(batch: Bytes, confirmations: Bytes) -> Bytes {
    IThings::ingestCall { batch, confirmations }.abi_encode().into()
}
