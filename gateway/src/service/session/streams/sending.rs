//! Sends the publisher's batches as transactions.
use crate::{
    GatewayError,
    service::{
        funds::FundsMonitor,
        limits::{IN_FLIGHT_MAX, IN_FLIGHT_REQUESTS_MAX},
        publisher::{Capacity, Hold, Publisher, Refusal, Submission},
        session::{ServiceState, Session, TransactionPurpose, sending::TransactionLabel},
        transactions::{Call, GAS_MAX, gas_limit},
    },
};
use alloy_primitives::{Address, Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use pervade_rpc_types::HoldReason;
use std::time::Instant;

/// The number of pending transactions that batches leave to requests.
const IN_FLIGHT_RESERVED: usize = IN_FLIGHT_MAX - IN_FLIGHT_REQUESTS_MAX;
/// The JSON-RPC error code of a call that reverts.
const REVERTED: i64 = 3;

impl Session {
    pub(super) fn capacity(&self, state: &ServiceState) -> Capacity {
        let batches = self.transactions.count(|purpose| matches!(purpose, TransactionPurpose::Ingest(_)));
        let free = self.transactions.capacity().min((IN_FLIGHT_MAX - IN_FLIGHT_RESERVED).saturating_sub(batches));
        let hold = |problem| Hold { reason: HoldReason::Budget, problem };
        Capacity {
            // New batches would only compete with those of an earlier process.
            transactions: if self.transactions.has_reached(self.streams.first_nonce) { free } else { 0 },
            gas_max: self.transactions.gas_max(&self.head),
            constraint: self.transactions.constraint(&self.head),
            exhausted: state.usage.held_back().map(|(tenant, problem)| (tenant, problem.map(hold))).collect(),
        }
    }

    /// Sends a batch and tells the publisher the result.
    pub(super) async fn submit(
        &mut self,
        state: &mut ServiceState,
        publisher: &mut Publisher,
        mut submission: Submission,
    ) -> Result<(), GatewayError> {
        let results = self.screen(state, &submission.signed).await?;
        publisher.screen(&mut submission, &results);
        if submission.entries == 0 && !submission.is_private {
            return Ok(());
        }
        let submission = &submission;
        match self.try_submit(state, publisher, submission).await? {
            Ok(()) => publisher.on_sent(submission),
            Err(refusal) => publisher.on_refused(submission, &refusal),
        }
        Ok(())
    }

    async fn try_submit(
        &mut self,
        state: &mut ServiceState,
        publisher: &mut Publisher,
        submission: &Submission,
    ) -> Result<Result<(), Refusal>, GatewayError> {
        if !state.usage.may_publish(submission.tenant) {
            return Ok(Err(Refusal::Postponed(None)));
        }
        let gas_max = self.transactions.gas_max(&self.head);
        let gas = match submission.gas.filter(|gas| *gas <= gas_max) {
            Some(gas) => gas,
            None => {
                let estimate = match self.estimate(submission).await? {
                    Ok(estimate) => estimate,
                    Err(refusal) => return Ok(Err(refusal)),
                };
                publisher.on_estimate(submission, estimate);
                if estimate > gas_max {
                    return Ok(Err(self.too_expensive(state, submission)));
                }
                gas_limit(estimate).min(gas_max)
            }
        };
        let call = Call::things(calldata(submission, submission.confirmations.concat().into()), Some(gas));
        let label = TransactionLabel { kind: "batch", id: U256::from(submission.entries), tenant: submission.tenant };
        let error = match self.send(state, call, TransactionPurpose::Ingest(submission.id), label).await {
            Ok(hash) => {
                self.streams
                    .queries
                    .heartbeats
                    .extend((submission.entries == 0).then_some((submission.id.stream, hash)));
                return Ok(Ok(()));
            }
            Err(error) => error,
        };
        let problem = format!("the node rejects the gateway's transactions: {error}");
        let reason = if FundsMonitor::is_insufficient(&problem) { HoldReason::Funds } else { HoldReason::Node };
        self.not_sent(state, error, label)?;
        Ok(Err(match self.transactions.gas_max(&self.head) < gas {
            // The node has revealed its fee cap, so the next attempt will be sized for it.
            true => Refusal::Postponed(None),
            false => Refusal::Postponed(Some(Hold { reason, problem })),
        }))
    }

    /// Estimates a batch. From the zero address, `ingest` checks neither the parent nor the confirmations.
    async fn estimate(&self, submission: &Submission) -> Result<Result<u64, Refusal>, GatewayError> {
        let from = if submission.id.is_signed() || submission.is_private {
            self.transactions.account()
        } else {
            Address::ZERO
        };
        match self.chain.estimate_gas(from, THINGS_ADDRESS, &calldata(submission, Bytes::new())).await {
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

    fn too_expensive(&self, state: &mut ServiceState, submission: &Submission) -> Refusal {
        let hold = self.transactions.constraint(&self.head);
        let is_short_of_funds = hold.as_ref().is_some_and(|hold| hold.reason == HoldReason::Funds);
        if is_short_of_funds && self.transactions.waiting() > 0 {
            // The pending transactions will return most of what they have reserved.
            return Refusal::Postponed(None);
        }
        if let Some(hold) =
            hold.as_ref().filter(|_| is_short_of_funds && (submission.entries == 1 || submission.is_private))
        {
            state.funds.record_shortage(&hold.problem, &self.status, Instant::now());
        }
        Refusal::TooExpensive(hold)
    }
}

fn calldata(submission: &Submission, confirmations: Bytes) -> Bytes {
    if submission.is_private {
        return submission.encoded.clone();
    }
    IThings::ingestCall { batch: submission.encoded.clone(), confirmations }.abi_encode().into()
}
