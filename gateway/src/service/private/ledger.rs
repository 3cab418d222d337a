//! Connects the publisher of a stream to the node, and to the service loop, which sends its transactions.
use super::{
    Context,
    publisher::{Commit, Ledger, node_hold},
};
use crate::{
    GatewayError, Tenant,
    service::{
        limits::PRIVATE_TICK,
        publisher::Hold,
        status::count_messages,
        transactions::{GAS_MAX, gas_limit},
    },
};
use alloy_primitives::{B256, Bytes, U64};
use alloy_sol_types::SolCall;
use async_trait::async_trait;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IPrivateStreams;
use pervade_private_streams::{DeviceMessage, encode_messages};
use pervade_rpc_types::{PrivateBatchHeader, PrivateStaging, PrivateSubmission};
use serde_json::json;
use std::{collections::BTreeSet, sync::atomic::Ordering};
use tokio::sync::oneshot;

/// A `commit` transaction for the service loop to send.
#[derive(Debug)]
pub(crate) struct CommitRequest {
    pub(crate) tenant: Tenant,
    pub(crate) input: Bytes,
    pub(crate) gas: u64,
    pub(crate) messages: u32,
    /// Receives the hash of the transaction, or the reason why it was not sent.
    pub(crate) sent: oneshot::Sender<Result<B256, Hold>>,
    /// Is dropped once the transaction has been included or replaced, or its session has ended.
    pub(crate) pending: oneshot::Sender<()>,
}

/// The last transaction that was sent. Earlier ones have lower nonces, so they finish first.
struct Sent {
    hash: B256,
    gas: u64,
    finished: oneshot::Receiver<()>,
}

/// The [`Ledger`] of a running gateway.
pub(super) struct NodeLedger<'a> {
    context: &'a Context,
    stream: B256,
    tenant: Tenant,
    last: Option<Sent>,
}

impl<'a> NodeLedger<'a> {
    pub(super) fn new(context: &'a Context, stream: B256, tenant: Tenant) -> Self {
        Self { context, stream, tenant, last: None }
    }

    /// Returns the gas limit of a commitment. It is generous, because the next ones of the round reuse it. They cannot
    /// be estimated before this one is on chain.
    async fn estimate(&self, input: &Bytes) -> Result<u64, GatewayError> {
        let chain = &self.context.chain;
        let call = json!({ "from": self.context.own, "to": THINGS_ADDRESS, "data": input });
        let estimate: U64 = chain.rpc("eth_estimateGas", json!([call])).await?;
        Ok(gas_limit(estimate.to::<u64>().saturating_mul(2)).min(GAS_MAX))
    }
}

#[async_trait]
impl Ledger for NodeLedger<'_> {
    async fn sequence(&mut self) -> Result<u64, Hold> {
        while self.context.has_older_transactions.load(Ordering::Relaxed) {
            tokio::time::sleep(PRIVATE_TICK).await;
        }
        let call = IPrivateStreams::sequenceOfCall { stream: self.stream, gateway: self.context.own };
        self.context.chain.view(&call).await.map_err(node_hold)
    }

    async fn time_ms(&mut self) -> Result<u64, Hold> {
        Ok(self.context.chain.head().await.map_err(node_hold)?.timestamp.to::<u64>().saturating_mul(1_000))
    }

    async fn stage(&mut self, sequence: u64, mut messages: Vec<DeviceMessage>) -> Result<PrivateBatchHeader, Hold> {
        let (stream, gateway, count) = (self.stream, self.context.own, messages.len());
        let encoded = encode_messages(&messages).into();
        let params = json!([PrivateSubmission { stream, gateway, sequence: U64::from(sequence), messages: encoded }]);
        let PrivateStaging { header, not_enrolled } =
            self.context.chain.rpc("pervade_submitPrivateBatch", params).await.map_err(node_hold)?;
        let not_enrolled = BTreeSet::from_iter(not_enrolled);
        messages.retain(|message| !not_enrolled.contains(&message.device_id));
        if messages.len() < count {
            count_messages("unenrolled", count - messages.len());
            return if messages.is_empty() { Ok(header) } else { self.stage(sequence, messages).await };
        }
        if header.count as usize != count {
            return Err(node_hold(format!("the node has stored {} of a batch's {count} messages", header.count)));
        }
        Ok(header)
    }

    async fn send(&mut self, commit: Commit) -> Result<(), Hold> {
        let stream = self.stream;
        let call = match commit {
            Commit::Heartbeat => {
                IPrivateStreams::commitCall { stream, sequence: 0, root: B256::ZERO, count: 0, firstMs: 0, lastMs: 0 }
            }
            Commit::Batch { sequence, header: PrivateBatchHeader { root, count, first_ms, last_ms } } => {
                IPrivateStreams::commitCall {
                    stream,
                    sequence,
                    root,
                    count,
                    firstMs: first_ms.to(),
                    lastMs: last_ms.to(),
                }
            }
        };
        let input = Bytes::from(call.abi_encode());
        let gas = match &self.last {
            Some(last) => last.gas,
            None => self.estimate(&input).await.map_err(node_hold)?,
        };
        let ((sent, hash), (pending, finished)) = (oneshot::channel(), oneshot::channel());
        let request = CommitRequest { tenant: self.tenant, input, gas, messages: call.count, sent, pending };
        // If the service has stopped, the request is dropped, which the next line reports.
        let _ = self.context.commits.send(request).await;
        let hash = hash.await.map_err(|_| node_hold("the connection to the node was interrupted"))??;
        self.last = Some(Sent { hash, gas, finished });
        Ok(())
    }

    async fn finish(&mut self) -> bool {
        let Some(Sent { hash, finished, .. }) = self.last.take() else { return false };
        let _ = finished.await;
        self.context.chain.receipt(hash).await.is_ok_and(|receipt| receipt.is_some_and(|receipt| receipt.is_success))
    }
}
