//! [`MessageStore`]: holds relayed messages until they expire, in bounded memory that is shared fairly.
//!
//! Each gateway has its own share for each owner that it serves, and only displaces its own messages from it. If the
//! whole store is full, the owner that uses the most memory loses the oldest message of its gateway that uses the most.
//! Creating many streams or gateway keys therefore gains an owner nothing.
use alloy_primitives::{Address, B256, U64};
use pervade_rpc::{RelayedMessage, RelayedMessages};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum memory of all messages in bytes.
pub(super) const STORE_BYTES_MAX: usize = 64 << 20;
/// The maximum memory of one gateway's messages for one owner in bytes.
pub(super) const SENDER_BYTES_MAX: usize = 8 << 20;
/// The memory that a message counts for in addition to its body, in bytes. It also bounds the number of messages.
pub(super) const MESSAGE_OVERHEAD_BYTES: usize = 4 << 10;
/// The maximum memory of the messages in one response, in bytes.
pub(super) const PAGE_BYTES_MAX: usize = 1 << 20;

/// A message that passed validation.
pub(super) struct VerifiedMessage {
    /// The owner of the stream.
    pub(super) owner: Address,
    /// The digest that the sender signed.
    pub(super) digest: B256,
    /// The last time at which the message is returned, in Unix milliseconds.
    pub(super) expires_ms: u64,
    pub(super) message: RelayedMessage,
}

impl VerifiedMessage {
    fn bytes(&self) -> usize {
        self.message.body.len() + MESSAGE_OVERHEAD_BYTES
    }

    fn key(&self) -> (U64, B256) {
        (self.message.sent_at_ms, self.digest)
    }
}

/// A map together with the memory of the messages in it.
struct Share<K, V> {
    bytes: usize,
    items: BTreeMap<K, V>,
}

impl<K, V> Default for Share<K, V> {
    fn default() -> Self {
        Self { bytes: 0, items: BTreeMap::new() }
    }
}

/// The cursors of a gateway's messages. They are ordered by the signed time, so that replaying old messages cannot
/// displace newer ones.
type SenderShare = Share<(U64, B256), u64>;

pub(super) struct MessageStore {
    messages: BTreeMap<u64, VerifiedMessage>,
    /// The messages by owner and sender.
    owners: Share<Address, Share<Address, SenderShare>>,
    /// The cursor of the newest message.
    cursor: u64,
}

impl MessageStore {
    /// Creates an empty store. Its cursors start at the time in microseconds, so they keep growing across restarts.
    pub(super) fn new(now_ms: u64) -> Self {
        Self { messages: BTreeMap::new(), owners: Share::default(), cursor: now_ms.saturating_mul(1_000) }
    }

    /// Stores a message. Returns `false` if it is a duplicate or was evicted at once.
    pub(super) fn insert(&mut self, new: VerifiedMessage, now_ms: u64) -> bool {
        while let Some((&cursor, oldest)) = self.messages.first_key_value()
            && oldest.expires_ms < now_ms
        {
            self.remove(cursor);
        }
        let (owner, sender) = (new.owner, new.message.sender);
        let of_owner = self.owners.items.entry(owner).or_default();
        let of_sender = of_owner.items.entry(sender).or_default();
        if of_sender.items.contains_key(&new.key()) {
            return false;
        }
        self.cursor += 1;
        of_sender.items.insert(new.key(), self.cursor);
        for bytes in [&mut of_sender.bytes, &mut of_owner.bytes, &mut self.owners.bytes] {
            *bytes += new.bytes();
        }
        self.messages.insert(self.cursor, new);
        while let Some(cursor) = self.next_eviction(owner, sender) {
            self.remove(cursor);
        }
        self.messages.contains_key(&self.cursor)
    }

    /// Returns the message to evict after `sender` has added one, if a limit is exceeded.
    fn next_eviction(&self, owner: Address, sender: Address) -> Option<u64> {
        let own = self.owners.items.get(&owner).and_then(|of_owner| of_owner.items.get(&sender));
        let share = match own.filter(|own| own.bytes > SENDER_BYTES_MAX) {
            Some(own) => own,
            None if self.owners.bytes > STORE_BYTES_MAX => {
                let largest = self.owners.items.values().max_by_key(|of_owner| of_owner.bytes)?;
                largest.items.values().max_by_key(|of_sender| of_sender.bytes)?
            }
            None => return None,
        };
        share.items.values().next().copied()
    }

    fn remove(&mut self, cursor: u64) {
        let Some(removed) = self.messages.remove(&cursor) else { return };
        let Some(of_owner) = self.owners.items.get_mut(&removed.owner) else { return };
        let Some(of_sender) = of_owner.items.get_mut(&removed.message.sender) else { return };
        of_sender.items.remove(&removed.key());
        for bytes in [&mut of_sender.bytes, &mut of_owner.bytes, &mut self.owners.bytes] {
            *bytes -= removed.bytes();
        }
        if of_sender.items.is_empty() {
            of_owner.items.remove(&removed.message.sender);
        }
        if of_owner.items.is_empty() {
            self.owners.items.remove(&removed.owner);
        }
    }

    /// Returns a page of the messages of `streams` after `cursor`. An unknown cursor starts from the oldest message.
    pub(super) fn read(&self, streams: &BTreeSet<B256>, cursor: u64, now_ms: u64) -> RelayedMessages {
        let first = if cursor > self.cursor { 0 } else { cursor + 1 };
        let (mut messages, mut bytes) = (Vec::new(), 0);
        for (cursor, stored) in self.messages.range(first..) {
            if stored.expires_ms < now_ms || !streams.contains(&stored.message.stream) {
                continue;
            }
            bytes += stored.bytes();
            if bytes > PAGE_BYTES_MAX {
                return RelayedMessages { messages, cursor: U64::from(cursor - 1), has_more: true };
            }
            messages.push(stored.message.clone());
        }
        RelayedMessages { messages, cursor: U64::from(self.cursor), has_more: false }
    }
}
