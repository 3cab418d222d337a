//! Finds the message of a public reading in the calldata of its transaction.
//!
//! A log does not name its message. A thing's logs are in the order of its accepted messages, and decoding each message
//! with its own mapping tells how many of them it has caused.
//!
//! A query for one device needs one of the hundreds of messages in each transaction. The logs of the other things are
//! therefore not decoded, and their IDs are not hashed.
use super::redecoder::{RawMessage, Redecoder, Slot};
use crate::{HistoryError, events::missing_block};
use alloy_consensus::Transaction as _;
use alloy_primitives::{B256, Bytes, Log};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    ISemantics::Observed,
    IThings::{Message, MessageRejected, ingestCall, publishBatchCall, publishCall},
    batch::{Batch, Device},
};
use pervade_private_access::decode_log;
use pervade_semantics::EventTime;
use pervade_storage::{ObservationOrigin, ObservationRecord, Storage, StorageError, TransactionLocation};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    mem,
};

/// The messages of the transaction that was read last.
#[derive(Default)]
pub(super) struct PublishedMessages {
    at: Option<TransactionLocation>,
    /// The accepted messages, in order.
    messages: Vec<SentMessage>,
    logs: Vec<Log>,
    /// The index of the first log in the block.
    first_log: u32,
    matched_things: BTreeSet<B256>,
    /// Each matched message with its slots, by the index of its last log. The value starts with that of its first.
    matched: BTreeMap<u32, (u32, RawMessage, Vec<Slot>)>,
    finder: DeviceFinder,
}

/// A message as the calldata has it.
struct SentMessage {
    device: Device,
    mapping: B256,
    time: EventTime,
    payload: Bytes,
}

/// Recognizes a thing among the senders of messages. A batch names an instance by its ID, and a log by a hash of that.
#[derive(Default)]
struct DeviceFinder {
    /// The instance that was found last, with its hash. A search for it needs no further hashes.
    last: Option<(B256, Device)>,
}

impl DeviceFinder {
    /// Returns whether `device` is `thing`. If that takes a hash, the hash replaces the device's ID for later searches.
    fn is_thing(&mut self, device: &mut Device, thing: B256) -> bool {
        let Device::Instance { fleet, id, .. } = &*device else { return device.thing() == thing };
        if let Some((last, Device::Instance { fleet: last_fleet, id: last_id, .. })) = &self.last
            && *last == thing
        {
            return id == last_id && fleet == last_fleet;
        }

        let name = device.thing();
        let instance = mem::replace(device, Device::Thing(name));
        if name == thing {
            self.last = Some((name, instance));
        }
        name == thing
    }
}

impl PublishedMessages {
    /// Moves on to another transaction.
    fn read(&mut self, storage: &Storage, at: TransactionLocation) -> Result<(), StorageError> {
        let missing = || missing_block(storage, at.block_number);
        let (transaction, _) = storage.transaction(at)?.ok_or_else(missing)?;
        let (receipt, _, logs_before) = storage.receipt(at)?.ok_or_else(missing)?;
        let block_ms = storage.header(at.block_number)?.ok_or_else(missing)?.timestamp.saturating_mul(1_000);
        let finder = mem::take(&mut self.finder);
        *self = Self { at: Some(at), finder, ..Self::default() };
        if transaction.to() != Some(THINGS_ADDRESS) {
            return Ok(());
        }

        let rejections = receipt.logs.iter().filter_map(decode_log::<MessageRejected>);
        let rejected = BTreeSet::from_iter(rejections.map(|rejection| usize::from(rejection.index)));
        let mut indexes = 0_usize..;
        self.messages = messages_in(transaction.input(), block_ms);
        self.messages.retain(|_| indexes.next().is_some_and(|index| !rejected.contains(&index)));
        self.logs = receipt.logs;
        self.first_log = logs_before as u32;
        Ok(())
    }

    /// Returns the accepted messages of a thing, in order.
    fn messages_of(&mut self, source: B256) -> Vec<RawMessage> {
        let mut found = Vec::new();
        for SentMessage { device, mapping, time, payload } in &mut self.messages {
            if self.finder.is_thing(device, source) {
                found.push(RawMessage { source, mapping: *mapping, time: *time, payload: payload.clone() });
            }
        }
        found
    }

    /// Returns the `Observed` logs of a thing, each with its index in the block.
    fn logs_of(&self, source: B256) -> VecDeque<(u32, Observed)> {
        let own = self.logs.iter().zip(self.first_log..).filter(|(log, _)| log.topics().get(1) == Some(&source));
        own.filter_map(|(log, index)| Some((index, Observed::from_log(log)?))).collect()
    }
}

/// Returns the messages in a call of the Things precompile.
fn messages_in(input: &Bytes, block_ms: u64) -> Vec<SentMessage> {
    let sent = |device, mapping, time_ms, payload| SentMessage {
        device,
        mapping,
        time: EventTime::of_message(time_ms, block_ms),
        payload,
    };
    let of_message = |it: Message| sent(Device::Thing(it.thing), it.mappingId, it.observedAtMs, it.payload);
    if let Ok(call) = ingestCall::abi_decode(input) {
        let entries = Batch::decode(&call.batch).map(|batch| batch.entries).unwrap_or_default();
        entries.into_iter().map(|it| sent(it.device, it.mapping, it.time_ms, it.payload)).collect()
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
            self.published.read(self.stores.storage(), at)?;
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
        if !self.published.matched_things.insert(thing) {
            return Ok(());
        }
        let mut logs = self.published.logs_of(thing);
        for message in self.published.messages_of(thing) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::keccak256;

    #[test]
    fn finder_agrees_with_hashing_every_device() {
        let mut state = B256::with_last_byte(117);
        // Two fleets have the same three IDs. A batch can also name an instance by its hash, or enroll it.
        let mut random_device = || {
            state = keccak256(state);
            let enroll = vec!["value".to_owned(); usize::from(state[0] % 2)];
            let fleet = B256::repeat_byte(state[1] % 2);
            let instance = Device::Instance { fleet, id: format!("urn:d{}", state[2] % 3), enroll };
            if state[3] < 64 { Device::Thing(instance.thing()) } else { instance }
        };

        let mut finder = DeviceFinder::default();
        for batch in 0..100 {
            let mut devices = Vec::from_iter((0..8).map(|_| random_device()));
            let names = Vec::from_iter(devices.iter().map(Device::thing));
            for _ in 0..3 {
                let thing = random_device().thing();
                for (device, name) in devices.iter_mut().zip(&names) {
                    assert_eq!(finder.is_thing(device, thing), *name == thing, "batch {batch}");
                }
            }
        }
    }
}
