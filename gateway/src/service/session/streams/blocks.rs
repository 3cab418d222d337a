//! Reads the batches of this gateway's streams from the chain.
use crate::{
    GatewayError,
    service::{
        chain::{BUSY, ChainHead, ThingsLog},
        diagnosis::RejectedMessage,
        limits::{CLOCK_SKEW_MAX, FOREIGN_STREAMS_MAX, LOG_BLOCKS_MAX, STREAM_BATCHES_MAX},
        publisher::{Exception, Ingested, Input, Start},
        session::{ServiceState, Session},
    },
};
use alloy_primitives::{Address, B256, Bytes, U64};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    ISemantics, IThings,
    batch::{self, Batch},
};
use schnellru::{ByLength, LruMap};
use serde::Deserialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The rejection codes after which a message can be submitted again.
const TOO_EARLY: u16 = 3;
const WRONG_STREAM: u16 = 7;

pub(super) struct BlockReader {
    /// The number of blocks to request next. It adapts to the number of batches in them.
    blocks: u64,
    /// The streams that do not include this gateway or belong to none of its tenants. Their batches are not fetched.
    foreign: LruMap<B256, ()>,
}

impl Default for BlockReader {
    fn default() -> Self {
        Self { blocks: LOG_BLOCKS_MAX, foreign: LruMap::new(ByLength::new(FOREIGN_STREAMS_MAX)) }
    }
}

impl Session {
    /// Adds the next blocks after `input.block` to the input.
    pub(super) async fn read_blocks(&mut self, state: &ServiceState, input: &mut Input) -> Result<(), GatewayError> {
        let (from, head) = (input.block + 1, self.head.number.to::<u64>());
        if from > head {
            return Ok(());
        }
        let oldest = self.chain.oldest_log_block().await?;
        if oldest > from {
            tracing::warn!(from, oldest, "node has pruned unread blocks; marking possible duplicates");
            let first: ChainHead = self.chain.rpc("eth_getBlockByNumber", json!([U64::from(oldest), false])).await?;
            let time_ms =
                first.timestamp.to::<u64>().saturating_add(2 * CLOCK_SKEW_MAX.as_secs()).saturating_mul(1_000);
            input.block = oldest - 1;
            input.gap = Some(Start { block: input.block, time_ms: time_ms.min(state.journal.now_ms()) });
            return Ok(());
        }
        let mut to = head.min(input.block + self.streams.reader.blocks);
        let kinds = [
            IThings::BatchIngested::SIGNATURE_HASH,
            IThings::MessageRejected::SIGNATURE_HASH,
            ISemantics::ValueRejected::SIGNATURE_HASH,
        ];
        let filter = json!({
            "fromBlock": U64::from(from), "toBlock": U64::from(to),
            "address": [THINGS_ADDRESS, SEMANTICS_ADDRESS], "topics": [kinds],
        });
        let logs: Vec<ThingsLog> = match self.chain.rpc("eth_getLogs", json!([filter])).await {
            Ok(logs) => logs,
            // The node is busy, or the blocks have too many logs for one response.
            Err(GatewayError::Rpc { code, .. }) if to > from || code == BUSY => {
                self.streams.reader.blocks = (to - from).div_ceil(2).max(1);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        for logs in logs.chunk_by(|first, second| first.transaction_hash == second.transaction_hash) {
            let Some(log) = logs.iter().find(|log| log.topics.first() == Some(&kinds[0])) else { continue };
            if log.block_number.to::<u64>() > to {
                break;
            }
            input.batches.extend(self.read_batch(state, log, logs).await?);
            if input.batches.len() >= STREAM_BATCHES_MAX {
                to = log.block_number.to();
            }
        }
        if to < head {
            self.streams.reader.blocks = (2 * (to - input.block)).min(LOG_BLOCKS_MAX);
        }
        input.block = to;
        Ok(())
    }

    /// Returns the batch of a `BatchIngested` log, unless its stream is foreign. `logs` are those of its transaction.
    async fn read_batch(
        &mut self,
        state: &ServiceState,
        log: &ThingsLog,
        logs: &[ThingsLog],
    ) -> Result<Option<Ingested>, GatewayError> {
        #[derive(Deserialize)]
        struct Transaction {
            input: Bytes,
        }
        let [_, stream, submitter] = log.topics[..] else { return Ok(None) };
        if self.streams.reader.foreign.get(&stream).is_some() {
            return Ok(None);
        }
        let method = "eth_getTransactionByHash";
        let transaction: Transaction = self.chain.rpc(method, json!([log.transaction_hash])).await?;
        let call = IThings::ingestCall::abi_decode(&transaction.input).ok();
        let decoded = call.and_then(|call| Some((Batch::decode(&call.batch).ok()?, batch::hash(&call.batch))));
        let (batch, hash) = decoded.ok_or_else(|| {
            let reason = format!("transaction {} has a BatchIngested log but no batch", log.transaction_hash);
            GatewayError::Node { method, reason }
        })?;
        if !batch.stream.gateways.contains(&state.own)
            || state.bindings.tenants().principal(batch.stream.owner).is_err()
        {
            self.streams.reader.foreign.insert(stream, ());
            return Ok(None);
        }
        let exceptions = logs.iter().filter_map(exception).collect();
        let ingested = Ingested { batch, hash, submitter: Address::from_word(submitter), exceptions };
        if ingested.submitter == state.own {
            self.explain_rejected_values(&ingested, logs);
        }
        Ok(Some(ingested))
    }

    /// Finds the causes for the values that were rejected in otherwise accepted messages.
    fn explain_rejected_values(&self, ingested: &Ingested, logs: &[ThingsLog]) {
        let rejected = logs.iter().filter(|log| log.topics.first() == Some(&ISemantics::ValueRejected::SIGNATURE_HASH));
        let things: BTreeSet<B256> = rejected.filter_map(|log| log.topics.get(1).copied()).collect();
        for (index, entry) in ingested.batch.entries.iter().enumerate().filter(|_| !things.is_empty()) {
            let thing = entry.device.thing();
            if things.contains(&thing) && !ingested.exceptions.contains_key(&index) {
                self.diagnoser.explain(RejectedMessage {
                    thing,
                    mapping: entry.mapping,
                    payload: entry.payload.clone(),
                    observed_at_ms: entry.time_ms,
                    reason: String::new(),
                    is_decoding: true,
                });
            }
        }
    }

    /// Returns the heads of streams as of the last processed block. A node that has already pruned that state is asked
    /// again after the next block.
    pub(super) async fn look_up_heads(&self, streams: Vec<B256>) -> Result<BTreeMap<B256, B256>, GatewayError> {
        let mut heads = BTreeMap::new();
        for stream in streams {
            let data = Bytes::from(IThings::streamHeadCall { stream }.abi_encode());
            let params = json!([{ "to": THINGS_ADDRESS, "data": data }, self.head.number]);
            let response: Bytes = match self.chain.rpc("eth_call", params).await {
                Err(GatewayError::Rpc { .. }) => break,
                response => response?,
            };
            let found = IThings::streamHeadCall::abi_decode_returns(&response)
                .map_err(|error| GatewayError::Node { method: "eth_call", reason: error.to_string() })?;
            heads.insert(stream, found.head);
        }
        Ok(heads)
    }
}

/// Returns the index of the entry that a `MessageRejected` log is about, and the cause.
fn exception(log: &ThingsLog) -> Option<(usize, Exception)> {
    log.topics.first().filter(|kind| **kind == IThings::MessageRejected::SIGNATURE_HASH)?;
    let (index, code, error) = IThings::MessageRejected::abi_decode_data(&log.data).ok()?;
    let exception = match code {
        TOO_EARLY => Exception::TooEarly,
        WRONG_STREAM => Exception::WrongStream,
        code => Exception::Rejected { code, error },
    };
    Some((index.into(), exception))
}
