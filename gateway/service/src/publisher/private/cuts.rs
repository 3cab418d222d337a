//! Cuts the journaled messages of a stream into batches, and removes those that the chain has committed.
//!
//! A cut is stored before its batch leaves the gateway and is never changed, so a sequence number always stands for the
//! same messages.
use crate::{limits::PRIVATE_BATCH_BYTES_MAX, publisher::store::Store};
use alloy_primitives::B256;
use pervade_journal::{JournalError, Table};
use pervade_private_store::{BATCH_MESSAGES_MAX, DEVICE_MESSAGES_MAX, DeviceMessage, HOUR_MS, MINUTE_MS};
use prost::Message;
use std::{cmp::Ordering, collections::HashMap, ops::ControlFlow};

/// The [`Cuts`] by stream.
const CUTS: Table = Table("private_cuts");
/// The most that the encoding of a batch adds to the size of a message: flags, time, mapping and three lengths.
pub(super) const MESSAGE_OVERHEAD_BYTES: usize = 52;

/// The progress of a stream.
#[derive(Message)]
struct Cuts {
    /// The sequence number of the last batch that is known to be on chain.
    #[prost(uint64, tag = "1")]
    sequence: u64,
    /// For each of the following sequence numbers, the number of the first message after its batch.
    #[prost(uint64, repeated, tag = "2")]
    ends: Vec<u64>,
    /// The number of the first message that cannot have been committed from another copy of the journal.
    #[prost(uint64, tag = "3")]
    certain_from: u64,
    /// The number of times that the gateway's key had been replaced. Each account has its own sequence numbers.
    #[prost(uint64, tag = "4")]
    key_changes: u64,
    /// The time since which the stream has named other gateways.
    #[prost(uint64, optional, tag = "5")]
    reassigned_at_ms: Option<u64>,
}

/// The messages of one sequence number.
pub(super) struct Batch {
    /// The number of the first message in the journal.
    pub(super) start: u64,
    pub(super) messages: Vec<DeviceMessage>,
    /// Whether the journal has later messages.
    pub(super) has_more: bool,
}

/// The result of [`settle`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Settlement {
    /// The journal has no record of the stream under the gateway's current key.
    Unknown,
    /// The node is behind, because the journal has already seen this later sequence number on chain.
    Behind(u64),
    /// Messages have left the journal. It was restored if the chain also has batches that it has not cut.
    Removed { messages: u64, is_restored: bool },
}

/// Starts the record of a stream. `sequence` must come from a node that is known to be synced.
pub(super) fn start(store: &mut dyn Store, stream: B256, key_changes: u64, sequence: u64) -> Result<(), JournalError> {
    // The previous key may have committed the batches that were cut for it.
    let certain_from = match load(store, stream)? {
        None => 0,
        Some(previous) if sequence == 0 => previous.ends.into_iter().fold(previous.certain_from, u64::max),
        // The new key has been used, perhaps with a later state of this journal.
        Some(_) => store.private_numbers(stream)?.end,
    };
    save(store, stream, &Cuts { sequence, certain_from, key_changes, ..Cuts::default() })
}

/// Records that the stream names other gateways. Returns the time at which that was first seen.
pub(crate) fn reassign(store: &mut dyn Store, stream: B256, now_ms: u64) -> Result<u64, JournalError> {
    // A record that has not been started belongs to no key.
    let mut cuts = load(store, stream)?.unwrap_or(Cuts { key_changes: u64::MAX, ..Cuts::default() });
    let since_ms = *cuts.reassigned_at_ms.get_or_insert(now_ms);
    save(store, stream, &cuts).map(|()| since_ms)
}

/// Removes the messages of the batches up to `sequence`, which the chain has committed.
pub(super) fn settle(
    store: &mut dyn Store,
    stream: B256,
    key_changes: u64,
    sequence: u64,
) -> Result<Settlement, JournalError> {
    let Some(mut cuts) = load(store, stream)?.filter(|cuts| cuts.key_changes == key_changes) else {
        return Ok(Settlement::Unknown);
    };
    if cuts.reassigned_at_ms.take().is_some() {
        // The stream has returned from other gateways, which may have committed the same messages.
        cuts.certain_from = store.private_numbers(stream)?.end;
        save(store, stream, &cuts)?;
    }
    let committed = match sequence.cmp(&cuts.sequence) {
        Ordering::Less => return Ok(Settlement::Behind(cuts.sequence)),
        Ordering::Equal => return Ok(Settlement::Removed { messages: 0, is_restored: false }),
        Ordering::Greater => (sequence - cuts.sequence) as usize,
    };
    let numbers = store.private_numbers(stream)?;
    let is_restored = committed > cuts.ends.len();
    if is_restored {
        cuts.certain_from = numbers.end;
    }
    let end = cuts.ends.drain(..committed.min(cuts.ends.len())).next_back().unwrap_or(numbers.start);
    store.remove_private(stream, end)?;
    save(store, stream, &Cuts { sequence, ..cuts })?;
    Ok(Settlement::Removed { messages: end.saturating_sub(numbers.start), is_restored })
}

/// Returns the batch that has `position` uncommitted ones before it, and cuts it if it is new. Returns `None` if no
/// message is left for it. A new batch ends before the first message of `withheld_minute`.
pub(super) fn batch(
    store: &mut dyn Store,
    stream: B256,
    position: usize,
    withheld_minute: Option<u64>,
) -> Result<Option<Batch>, JournalError> {
    let Some(mut cuts) = load(store, stream)? else { return Ok(None) };
    let numbers = store.private_numbers(stream)?;
    let start = position.checked_sub(1).map_or(Some(&numbers.start), |previous| cuts.ends.get(previous));
    let Some(start) = start.copied().filter(|start| *start < numbers.end) else { return Ok(None) };
    let known_end = cuts.ends.get(position).copied();
    let mut limits = Limits::default();
    let mut messages = Vec::new();
    let mut is_withheld = false;
    store.read_private(stream, start, &mut |mut next| {
        let number = start + messages.len() as u64;
        is_withheld = known_end.is_none() && withheld_minute == Some(next.message.time_ms / MINUTE_MS);
        if is_withheld || !known_end.map_or_else(|| limits.admit(&next), |end| number < end) {
            return ControlFlow::Break(());
        }
        next.message.possible_duplicate |= number < cuts.certain_from;
        messages.push(next);
        ControlFlow::Continue(())
    })?;
    let end = start + messages.len() as u64;
    if end == start && is_withheld {
        return Ok(None);
    }
    if end == start || known_end.is_some_and(|known| known != end) {
        return Err(JournalError::Corrupt("batch"));
    }
    if known_end.is_none() {
        cuts.ends.push(end);
        store.rotate_private_key(stream, end)?;
        save(store, stream, &cuts)?;
    }
    Ok(Some(Batch { start, messages, has_more: end < numbers.end }))
}

/// Removes the first uncommitted batch and its messages. No commitment may be pending.
pub(super) fn skip(store: &mut dyn Store, stream: B256) -> Result<(), JournalError> {
    let Some(mut cuts) = load(store, stream)?.filter(|cuts| !cuts.ends.is_empty()) else { return Ok(()) };
    store.remove_private(stream, cuts.ends.remove(0))?;
    save(store, stream, &cuts)
}

/// Removes all messages and the record of a stream. Returns the number of messages.
pub(crate) fn discard(store: &mut dyn Store, stream: B256) -> Result<u64, JournalError> {
    let numbers = store.private_numbers(stream)?;
    if !numbers.is_empty() {
        store.remove_private(stream, numbers.end)?;
    }
    store.delete(CUTS, stream.as_slice())?;
    Ok(numbers.end.saturating_sub(numbers.start))
}

fn load(store: &dyn Store, stream: B256) -> Result<Option<Cuts>, JournalError> {
    let decode = |bytes: Vec<u8>| Cuts::decode(bytes.as_slice()).map_err(|_| JournalError::Corrupt("batch"));
    store.get(CUTS, stream.as_slice())?.map(decode).transpose()
}

fn save(store: &mut dyn Store, stream: B256, cuts: &Cuts) -> Result<(), JournalError> {
    store.put(CUTS, stream.as_slice(), &cuts.encode_to_vec())
}

/// The use that a batch makes of its limits.
#[derive(Default)]
struct Limits {
    messages: usize,
    bytes: usize,
    hour: Option<u64>,
    last_ms: u64,
    devices: HashMap<String, usize>,
}

impl Limits {
    /// Adds a message, and returns whether the batch is still within its limits.
    fn admit(&mut self, next: &DeviceMessage) -> bool {
        let hour = next.message.time_ms / HOUR_MS;
        let of_device = self.devices.entry(next.device_id.clone()).or_default();
        *of_device += 1;
        self.messages += 1;
        self.bytes += next.size() + MESSAGE_OVERHEAD_BYTES;
        *of_device <= DEVICE_MESSAGES_MAX
            && self.messages <= BATCH_MESSAGES_MAX
            && self.bytes <= PRIVATE_BATCH_BYTES_MAX
            && *self.hour.get_or_insert(hour) == hour
            && std::mem::replace(&mut self.last_ms, next.message.time_ms) <= next.message.time_ms
    }
}
