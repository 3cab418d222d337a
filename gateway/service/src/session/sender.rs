//! Sends the gateway's transactions, and charges their gas to the tenants.
use super::SessionContext;
use crate::{
    GatewayError,
    aggregation::Report,
    chain::{ThingRequest, ThingsLog, is_command},
    commands::Submission,
    config::ServiceSettings,
    content::ContentSegment,
    funds::FundsMonitor,
    limits::{COMMAND_ESTIMATES_MAX, COMMANDS_MAX, IN_FLIGHT_REQUESTS_MAX, RECEIPTS_MAX},
    publisher::BatchId,
    status::count_report,
    transactions::{Call, Replacement, Transactions, gas_limit},
    usage::{Reservation, Usage},
};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_signer::SignerSync;
use alloy_sol_types::SolCall;
use pervade_bindings::Tenant;
use pervade_contracts::{Custody, IThings, digest};
use pervade_link::Head;
use schnellru::{ByLength, LruMap};
use std::time::Instant;

/// The purpose of one of the gateway's transactions.
#[derive(Debug)]
pub(super) enum TransactionPurpose {
    Report,
    /// A segment of the IPFS block with this hash.
    Segment(B256),
    /// A claim of custody, with the time at which it was submitted.
    Custody(Instant),
    /// A batch of messages.
    Ingest(BatchId),
}

impl TransactionPurpose {
    fn batch(self) -> Option<BatchId> {
        match self {
            Self::Ingest(batch) => Some(batch),
            Self::Report | Self::Segment(_) | Self::Custody(_) => None,
        }
    }
}

/// The fields that identify a transaction in the log.
#[derive(Debug, Clone, Copy)]
pub(super) struct TransactionLabel {
    pub(super) kind: &'static str,
    /// The request ID, or the number of messages or devices in the transaction.
    pub(super) id: U256,
    /// The tenant whose budget pays for the transaction.
    pub(super) tenant: Tenant,
}

/// What the gateway has spent, and the knowledge about earlier transactions that saves calls to the node. It outlives a
/// session.
pub(super) struct Spending {
    pub(super) usage: Usage,
    pub(super) funds: FundsMonitor,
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

impl Spending {
    pub(super) fn new(settings: &ServiceSettings) -> Self {
        Self {
            usage: Usage::new(settings, Instant::now()),
            funds: FundsMonitor::default(),
            batches: LruMap::new(ByLength::new(RECEIPTS_MAX as u32)),
            estimates: LruMap::new(ByLength::new(COMMAND_ESTIMATES_MAX)),
            commands: LruMap::new(ByLength::new(2 * COMMANDS_MAX as u32)),
        }
    }
}

/// The component through which the others send transactions.
pub(super) struct TransactionSender {
    pub(super) transactions: Transactions<TransactionPurpose>,
    pub(super) spending: Spending,
}

impl TransactionSender {
    /// Takes the account's balance and permission, and the tenants' allowances, from a new block.
    pub(super) fn see_account(&mut self, context: &SessionContext, head: &Head) {
        context.status.update(|status| status.balance = head.balance);
        context.status.set_barred(head.is_barred);
        self.transactions.set_balance(head.balance);
        self.spending.usage.set_unpaid(&head.unpaid);
    }

    /// Follows the account's nonce to a new block, and charges the transactions that are no longer pending to their
    /// tenants. Returns the batches whose transactions have been included or replaced.
    pub(super) async fn advance(
        &mut self,
        context: &SessionContext,
        head: &Head,
    ) -> Result<Vec<BatchId>, GatewayError> {
        self.see_account(context, head);
        let finished = self.transactions.advance(&context.chain, &context.head, head.nonce).await?;
        let usage = &mut self.spending.usage;
        for Replacement { replaced, replacement } in self.transactions.take_replacements() {
            usage.replace(replaced, replacement);
        }
        for hash in usage.pending() {
            if !self.transactions.is_own(hash) {
                usage.settle(hash, context.chain.receipt(hash).await?.map(|receipt| receipt.unrefunded_gas));
            }
        }
        Ok(finished.into_iter().filter_map(TransactionPurpose::batch).collect())
    }

    /// Releases the gas of the transactions that the node has rejected. Returns the batches among them.
    pub(super) async fn take_rejected(&mut self, context: &SessionContext) -> Result<Vec<BatchId>, GatewayError> {
        let mut batches = Vec::new();
        for rejected in self.transactions.take_rejected(&context.chain).await? {
            self.spending.usage.settle(rejected.hash, Some(0));
            batches.extend(rejected.purpose.and_then(TransactionPurpose::batch));
        }
        Ok(batches)
    }

    /// Returns the time at which this gateway submitted the claim that caused a log, if it did.
    pub(super) fn claimed_at(&self, log: &ThingsLog) -> Option<Instant> {
        match self.transactions.purpose(log.transaction_hash) {
            Some(TransactionPurpose::Custody(submitted)) => Some(*submitted),
            _ => None,
        }
    }

    /// Returns the gas limit for the claim or report of a command that has no other gateway and no mapping. It is twice
    /// the estimate for a similar one. If the call has to be repeated, it is estimated again.
    async fn command_gas(
        &mut self,
        context: &SessionContext,
        request: &ThingRequest,
        call: &Call,
    ) -> Result<Option<u64>, GatewayError> {
        if !is_command(request) || request.gateways.len() != 1 || !request.mapping_id.is_zero() {
            return Ok(None);
        }
        let id = request.request_id;
        let selector = Bytes::copy_from_slice(call.input.get(..4).unwrap_or_default());
        let is_repeated = self.spending.commands.peek(&(id, selector.clone())).is_some();
        self.spending.commands.insert((id, selector.clone()), ());
        let shape = CommandShape { selector, input_bytes: call.input.len(), requester: request.requester };
        let known = self.spending.estimates.get(&shape).map(|estimate| gas_limit(estimate.saturating_mul(2)));
        if let Some(gas) = known.filter(|gas| !is_repeated && *gas <= self.transactions.gas_max(&context.head)) {
            return Ok(Some(gas));
        }
        let estimate = context.chain.estimate_gas(context.own, call.to, &call.input).await?;
        self.spending.estimates.insert(shape, estimate);
        Ok(Some(gas_limit(estimate)))
    }

    /// Returns whether a transaction for a request may be sent. Some capacity is reserved for device messages.
    pub(super) fn may_send_for_request(&self, tenant: Tenant) -> bool {
        self.has_room_for_request() && self.spending.usage.has_budget(tenant)
    }

    /// Returns whether a claim or report of a command may be sent.
    ///
    /// The report of a command that may have reached its device is sent beyond the budget, because the request would
    /// otherwise expire. The excess is bounded, because no attempt starts without a budget.
    pub(super) fn may_submit(&self, tenant: Tenant, submission: &Submission) -> bool {
        let may_be_executed = matches!(submission, Submission::Report(verdict) if verdict.may_be_executed());
        self.has_room_for_request() && (may_be_executed || self.spending.usage.has_budget(tenant))
    }

    fn has_room_for_request(&self) -> bool {
        let is_for_request = |purpose: &TransactionPurpose| !matches!(purpose, TransactionPurpose::Ingest(_));
        self.transactions.has_capacity() && self.transactions.count(is_for_request) < IN_FLIGHT_REQUESTS_MAX
    }

    /// Reports the result of a request. The caller has checked [`Self::may_send_for_request`].
    pub(super) async fn send_report(
        &mut self,
        context: &SessionContext,
        request: &ThingRequest,
        tenant: Tenant,
        report: Report,
    ) -> Result<(), GatewayError> {
        let id = request.request_id;
        let Report { code, result, proof } = report;
        let call = Call::things(IThings::reportCall { requestId: id, code, result, proof }.abi_encode().into(), None);
        let label = TransactionLabel { kind: "report", id, tenant };
        self.send_for_request(context, request, call, TransactionPurpose::Report, label).await
    }

    /// Returns whether a transaction is pending for the block of one of these segments.
    pub(super) fn is_proving(&self, segments: &[ContentSegment]) -> bool {
        let is_needed = |digest: &B256| segments.iter().any(|segment| segment.digest() == *digest);
        self.transactions.count(|purpose| matches!(purpose, TransactionPurpose::Segment(digest) if is_needed(digest)))
            > 0
    }

    /// Sends the segments of a request for content, as far as the capacity and the tenant's budget allow.
    pub(super) async fn send_segments(
        &mut self,
        context: &SessionContext,
        id: U256,
        tenant: Tenant,
        segments: &[ContentSegment],
    ) -> Result<(), GatewayError> {
        let label = TransactionLabel { kind: "segment", id, tenant };
        for segment in segments {
            if !self.may_send_for_request(tenant) {
                break;
            }
            let purpose = TransactionPurpose::Segment(segment.digest());
            if let Err(error) = self.send(context, segment.call(), purpose, label).await {
                // The remaining segments would revert without this one.
                return self.not_sent(context, error, label);
            }
        }
        Ok(())
    }

    /// Claims custody of a request. The caller has checked [`Self::may_send_for_request`].
    pub(super) async fn send_custody(
        &mut self,
        context: &SessionContext,
        request: &ThingRequest,
        tenant: Tenant,
    ) -> Result<(), GatewayError> {
        let id = request.request_id;
        let custody = Custody { requestHash: request.request_hash };
        let Ok(signature) = context.key.sign_hash_sync(&digest(&custody, context.chain.domain)) else { return Ok(()) };
        let call = IThings::queueCall { requestId: id, signature: signature.as_bytes().to_vec().into() };
        let call = Call::things(call.abi_encode().into(), None);
        let label = TransactionLabel { kind: "custody", id, tenant };
        self.send_for_request(context, request, call, TransactionPurpose::Custody(Instant::now()), label).await
    }

    /// Sends a transaction for a request. It is no error if the node rejects it, for example because another gateway was
    /// faster. The caller has checked [`Self::may_send_for_request`].
    pub(super) async fn send_for_request(
        &mut self,
        context: &SessionContext,
        request: &ThingRequest,
        mut call: Call,
        purpose: TransactionPurpose,
        label: TransactionLabel,
    ) -> Result<(), GatewayError> {
        if call.gas.is_none() {
            call.gas = match self.command_gas(context, request, &call).await {
                Ok(gas) => gas,
                Err(error) => return self.not_sent(context, error, label),
            };
        }
        match self.send(context, call, purpose, label).await {
            Ok(_) => Ok(()),
            Err(error) => self.not_sent(context, error, label),
        }
    }

    /// Sends a transaction and reserves its gas in the tenant's budget. Returns its hash.
    pub(super) async fn send(
        &mut self,
        context: &SessionContext,
        call: Call,
        purpose: TransactionPurpose,
        label: TransactionLabel,
    ) -> Result<B256, GatewayError> {
        let hash = self.transactions.send(&context.chain, &context.head, call, purpose).await?;
        tracing::debug!(kind = label.kind, id = %label.id, %hash, "transaction sent");
        count_report("sent");
        let gas = self.transactions.gas_limit_of(hash).unwrap_or_default();
        self.spending.usage.reserve(hash, Reservation { tenant: label.tenant, gas });
        self.spending.funds.clear_shortage(&context.status);
        Ok(hash)
    }

    /// Logs and counts a transaction that the node rejected. Any other error is returned.
    pub(super) fn not_sent(
        &mut self,
        context: &SessionContext,
        error: GatewayError,
        TransactionLabel { kind, id, tenant }: TransactionLabel,
    ) -> Result<(), GatewayError> {
        let GatewayError::Rpc { message, .. } = error else { return Err(error) };
        if FundsMonitor::is_insufficient(&message) {
            tracing::debug!(kind, %id, %tenant, reason = message, "transaction not sent");
            count_report("unfunded");
            self.spending.funds.record_shortage(&message, &context.status, Instant::now());
        } else {
            tracing::info!(kind, %id, %tenant, reason = message, "transaction not sent");
            count_report("rejected");
        }
        Ok(())
    }
}
