//! Broadcasts responses to other gateways and sends transactions to the chain.
use super::{ServiceState, Session, TransactionPurpose};
use crate::{
    GatewayError, Tenant,
    service::{
        aggregation::Report,
        funds::FundsMonitor,
        limits::{COMMAND_ESTIMATES_MAX, COMMANDS_MAX, IN_FLIGHT_REQUESTS_MAX, RECEIPTS_MAX},
        response::GatewayResponse,
        status::count_report,
        transactions::{Call, gas_limit},
        usage::Reservation,
    },
};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_signer::SignerSync;
use alloy_sol_types::SolCall;
use pervade_contracts::{Custody, IThings, batch, digest};
use pervade_link::{RelayMessage, ToNode};
use schnellru::{ByLength, LruMap};
use std::time::Instant;

/// The fields that identify a transaction in the log.
#[derive(Debug, Clone, Copy)]
pub(super) struct TransactionLabel {
    pub(super) kind: &'static str,
    /// The request ID, or the number of messages or devices in the transaction.
    pub(super) id: U256,
    /// The tenant whose budget pays for the transaction.
    pub(super) tenant: Tenant,
}

/// The knowledge about earlier transactions that saves calls to the node.
pub(super) struct SentHistory {
    /// The batches that have not been seen on chain yet, by hash.
    pub(super) batches: LruMap<B256, Bytes>,
    estimates: LruMap<CommandShape, u64>,
    /// The commands for which a function has been called, with its selector.
    commands: LruMap<(U256, Bytes), ()>,
}

/// The properties on which the gas of a command's claim or report depends.
#[derive(PartialEq, Eq, Hash)]
struct CommandShape {
    selector: Bytes,
    input_bytes: usize,
    requester: Address,
}

impl SentHistory {
    pub(super) fn new() -> Self {
        Self {
            batches: LruMap::new(ByLength::new(RECEIPTS_MAX as u32)),
            estimates: LruMap::new(ByLength::new(COMMAND_ESTIMATES_MAX)),
            commands: LruMap::new(ByLength::new(2 * COMMANDS_MAX as u32)),
        }
    }
}

impl Session {
    pub(super) async fn broadcast(&self, response: &GatewayResponse) -> Result<(), GatewayError> {
        self.chain.notify(ToNode::Relay(RelayMessage::Response(response.encode()))).await
    }

    /// Returns the gas limit for the claim or report of a command that has no other gateway and no mapping. It is twice
    /// the estimate for a similar one. If the call has to be repeated, it is estimated again.
    async fn command_gas(&self, state: &mut ServiceState, id: U256, call: &Call) -> Result<Option<u64>, GatewayError> {
        let request =
            state.commands.as_ref().and_then(|commands| commands.backlog.get(id.into())).map(|(request, _)| request);
        let Some(request) = request.filter(|request| request.gateways.len() == 1 && request.mapping_id.is_zero())
        else {
            return Ok(None);
        };
        let selector = Bytes::copy_from_slice(call.input.get(..4).unwrap_or_default());
        let is_repeated = state.sent.commands.peek(&(id, selector.clone())).is_some();
        state.sent.commands.insert((id, selector.clone()), ());
        let shape = CommandShape { selector, input_bytes: call.input.len(), requester: request.requester };
        let known = state.sent.estimates.get(&shape).map(|estimate| gas_limit(estimate.saturating_mul(2)));
        if let Some(gas) = known.filter(|gas| !is_repeated && *gas <= self.transactions.gas_max(&self.head)) {
            return Ok(Some(gas));
        }
        let estimate = self.chain.estimate_gas(state.own, call.to, &call.input).await?;
        state.sent.estimates.insert(shape, estimate);
        Ok(Some(gas_limit(estimate)))
    }

    /// Returns whether a transaction for a request may be sent. Some capacity is reserved for device messages.
    pub(super) fn may_send_for_request(&self, state: &ServiceState, tenant: Tenant) -> bool {
        let is_for_request = |purpose: &TransactionPurpose| {
            matches!(purpose, TransactionPurpose::Report | TransactionPurpose::Custody(_))
        };
        self.transactions.has_capacity()
            && self.transactions.count(is_for_request) < IN_FLIGHT_REQUESTS_MAX
            && state.usage.has_budget(tenant)
    }

    pub(super) async fn report(
        &mut self,
        state: &mut ServiceState,
        id: U256,
        report: Report,
    ) -> Result<(), GatewayError> {
        let Some(tenant) = state.jobs.get(&id).map(|job| job.tenant) else { return Ok(()) };
        if !self.may_send_for_request(state, tenant) {
            if let Some(job) = state.jobs.get_mut(&id) {
                job.defer_report();
            }
            return Ok(());
        }
        self.send_report(state, id, tenant, report).await
    }

    pub(super) async fn send_report(
        &mut self,
        state: &mut ServiceState,
        id: U256,
        tenant: Tenant,
        report: Report,
    ) -> Result<(), GatewayError> {
        let Report { code, result, proof } = report;
        let call = IThings::reportCall { requestId: id, code, result, proof };
        let label = TransactionLabel { kind: "report", id, tenant };
        self.transact(state, Call::things(call.abi_encode().into(), None), TransactionPurpose::Report, label)
            .await
            .map(drop)
    }

    pub(super) async fn take_custody(&mut self, state: &mut ServiceState, id: U256) -> Result<(), GatewayError> {
        let Some(job) = state.jobs.get(&id) else { return Ok(()) };
        let (tenant, request_hash) = (job.tenant, job.request.request_hash);
        if !self.may_send_for_request(state, tenant) {
            if let Some(job) = state.jobs.get_mut(&id) {
                job.defer_custody();
            }
            return Ok(());
        }
        self.send_custody(state, id, tenant, request_hash).await
    }

    pub(super) async fn send_custody(
        &mut self,
        state: &mut ServiceState,
        id: U256,
        tenant: Tenant,
        request_hash: B256,
    ) -> Result<(), GatewayError> {
        let Ok(signature) = self.key.sign_hash_sync(&digest(&Custody { requestHash: request_hash }, self.chain.domain))
        else {
            return Ok(());
        };
        let call = IThings::queueCall { requestId: id, signature: signature.as_bytes().to_vec().into() };
        let label = TransactionLabel { kind: "custody", id, tenant };
        self.transact(
            state,
            Call::things(call.abi_encode().into(), None),
            TransactionPurpose::Custody(Instant::now()),
            label,
        )
        .await
        .map(drop)
    }

    /// Sends a transaction. Returns `false` if there is no capacity or budget, or if the node rejects it, for example
    /// because another gateway was faster.
    pub(super) async fn transact(
        &mut self,
        state: &mut ServiceState,
        call: Call,
        purpose: TransactionPurpose,
        label: TransactionLabel,
    ) -> Result<bool, GatewayError> {
        if !self.transactions.has_capacity() || !state.usage.has_budget(label.tenant) {
            return Ok(false);
        }
        match self.send(state, call, purpose, label).await {
            Ok(_) => Ok(true),
            Err(error) => self.not_sent(state, error, label).map(|()| false),
        }
    }

    /// Sends a transaction and reserves its gas in the tenant's budget. Returns its hash.
    pub(super) async fn send(
        &mut self,
        state: &mut ServiceState,
        mut call: Call,
        purpose: TransactionPurpose,
        label: TransactionLabel,
    ) -> Result<B256, GatewayError> {
        if call.gas.is_none() && matches!(purpose, TransactionPurpose::Report | TransactionPurpose::Custody(_)) {
            call.gas = self.command_gas(state, label.id, &call).await?;
        } else if matches!(purpose, TransactionPurpose::Ingest(batch) if !batch.is_signed())
            && let Ok(ingest) = IThings::ingestCall::abi_decode(&call.input)
        {
            state.sent.batches.insert(batch::hash(&ingest.batch), ingest.batch);
        }
        let hash = self.transactions.send(&self.chain, &self.head, call, purpose).await?;
        tracing::debug!(kind = label.kind, id = %label.id, %hash, "transaction sent");
        count_report("sent");
        let gas = self.transactions.gas_limit_of(hash).unwrap_or_default();
        state.usage.reserve(hash, Reservation { tenant: label.tenant, gas });
        state.funds.clear_shortage(&self.status);
        Ok(hash)
    }

    /// Logs and counts a transaction that the node rejected. Any other error is returned.
    pub(super) fn not_sent(
        &self,
        state: &mut ServiceState,
        error: GatewayError,
        TransactionLabel { kind, id, tenant }: TransactionLabel,
    ) -> Result<(), GatewayError> {
        let GatewayError::Rpc { message, .. } = error else { return Err(error) };
        if FundsMonitor::is_insufficient(&message) {
            tracing::debug!(kind, %id, %tenant, reason = message, "transaction not sent");
            count_report("unfunded");
            state.funds.record_shortage(&message, &self.status, Instant::now());
        } else {
            tracing::info!(kind, %id, %tenant, reason = message, "transaction not sent");
            count_report("rejected");
        }
        Ok(())
    }
}
