//! Finds the message of a public reading in the calldata of its transaction.
//!
//! A log does not name its message. A thing's logs are in the order of its accepted messages, and decoding each message
//! with its own mapping tells how many of them it has caused.
use super::redecoder::{RawMessage, Redecoder, Slot};
use crate::{HistoryError, events::missing_block};
use alloy_consensus::Transaction as _;
use alloy_primitives::{B256, Bytes};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    ISemantics::Observed,
    IThings::{Message, MessageRejected, ingestCall, publishBatchCall, publishCall},
    batch::Batch,
};
use pervade_private_access::decode_log;
use pervade_semantics::EventTime;
use pervade_storage::{ObservationOrigin, ObservationRecord, Storage, StorageError, TransactionLocation};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The messages of the transaction that was read last.
#[derive(Default)]
pub(super) struct PublishedMessages {
    at: Option<TransactionLocation>,
    /// The accepted messages and the logs of each thing that has not been matched yet, in order.
    unmatched: BTreeMap<B256, Unmatched>,
    /// Each matched message with its slots, by the index of its last log. The value starts with that of its first.
    matched: BTreeMap<u32, (u32, RawMessage, Vec<Slot>)>,
}

#[derive(Default)]
struct Unmatched {
    messages: Vec<RawMessage>,
    /// Each log has its index in the block.
    logs: VecDeque<(u32, Observed)>,
}

impl PublishedMessages {
    fn read(storage: &Storage, at: TransactionLocation) -> Result<Self, StorageError> {
        let missing = || missing_block(storage, at.block_number);
        let (transaction, _) = storage.transaction(at)?.ok_or_else(missing)?;
        let (receipt, _, logs_before) = storage.receipt(at)?.ok_or_else(missing)?;
        let block_ms = storage.header(at.block_number)?.ok_or_else(missing)?.timestamp.saturating_mul(1_000);
        let mut found = Self { at: Some(at), ..Self::default() };
        if transaction.to() != Some(THINGS_ADDRESS) {
            return Ok(found);
        }

        let rejections = receipt.logs.iter().filter_map(decode_log::<MessageRejected>);
        let rejected = BTreeSet::from_iter(rejections.map(|rejection| usize::from(rejection.index)));
        for (index, message) in messages_in(transaction.input(), block_ms).into_iter().enumerate() {
            if !rejected.contains(&index) {
                found.unmatched.entry(message.source).or_default().messages.push(message);
            }
        }
        for (log, index) in receipt.logs.iter().zip(logs_before as u32..) {
            if let Some(observed) = Observed::from_log(log) {
                found.unmatched.entry(observed.source).or_default().logs.push_back((index, observed));
            }
        }
        Ok(found)
    }
}

/// Returns the messages in a call of the Things precompile.
fn messages_in(input: &Bytes, block_ms: u64) -> Vec<RawMessage> {
    let raw = |source, mapping, time_ms, payload| RawMessage {
        source,
        mapping,
        time: EventTime::of_message(time_ms, block_ms),
        payload,
    };
    let of_message = |it: Message| raw(it.thing, it.mappingId, it.observedAtMs, it.payload);
    if let Ok(call) = ingestCall::abi_decode(input) {
        let entries = Batch::decode(&call.batch).into_iter().flat_map(|batch| batch.entries);
        entries.map(|it| raw(it.device.thing(), it.mapping, it.time_ms, it.payload)).collect()
    } else if let Ok(call) = publishBatchCall::abi_decode(input) {
        call.messages.into_iter().map(of_message).collect()
    } else {
        publishCall::abi_decode(input).into_iter().map(|call| of_message(call.message)).collect()
    }
}

impl Redecoder<'_> {
    /// Returns the values of a row of the observation index, or those that replace them.
    pub(crate) fn public_row(
        &mut self,
        block: u64,
        row: Vec<ObservationRecord>,
    ) -> Result<Vec<ObservationRecord>, HistoryError> {
        let Some(first) = row.first().filter(|first| first.origin == ObservationOrigin::Observed) else {
            return Ok(row);
        };
        let Some((mapping, log)) = self.mapping_for(block, first).zip(first.log) else { return Ok(row) };
        let at = TransactionLocation { block_number: block, index: first.transaction };
        if self.published.at != Some(at) {
            self.published = PublishedMessages::read(self.stores.storage(), at)?;
        }
        self.match_logs(first.source)?;

        // The response to a request, and a message that a contract has relayed, are in no such calldata.
        let found = self.published.matched.range(log..).next().filter(|(_, (first_log, ..))| *first_log <= log);
        let Some((_, message, mut slots)) = found.map(|(_, matched)| matched.clone()) else { return Ok(row) };
        // Only the index has the mark of a backlog.
        let own = Slot::of(first);
        let is_own = |slot: &&mut Slot| (slot.subject, slot.time_ms) == (own.subject, own.time_ms);
        if !slots.contains(&own) {
            slots.iter_mut().filter(is_own).for_each(|slot| *slot = own);
        }
        Ok(self.replace(&message, &slots, first, &row, mapping)?.unwrap_or(row))
    }

    /// Assigns a thing's logs in the current transaction to its messages.
    fn match_logs(&mut self, thing: B256) -> Result<(), HistoryError> {
        let Some(Unmatched { messages, mut logs }) = self.published.unmatched.remove(&thing) else { return Ok(()) };
        for message in messages {
            let values = self.decode(&message, message.mapping)?;
            let mut expected =
                BTreeSet::from_iter(values.iter().map(|it| (it.subject, it.time_ms, it.time_source as u8)));
            let mut slots = Vec::new();
            let mut indexes = None;
            while let Some((index, log)) = logs.front()
                && log.mappingId == message.mapping
                && expected.remove(&(log.subject, log.timeMs, log.timeSource as u8))
            {
                slots.push(Slot { subject: log.subject, time_ms: log.timeMs, time_source: log.timeSource as u8 });
                indexes = Some((indexes.map_or(*index, |(first, _)| first), *index));
                logs.pop_front();
            }
            if let Some((first, last)) = indexes {
                self.published.matched.insert(last, (first, message, slots));
            }
        }
        Ok(())
    }
}
