//! A cache of the last message of each property and its arrival time.
//!
//! It serves reads of devices that publish rarely. It also dates a retained value by its first arrival, because a dead
//! sensor would otherwise look alive on every read.
use super::limits::MESSAGE_CACHE_BYTES_MAX;
use alloy_primitives::B256;
use schnellru::{LruMap, Unlimited};
use smallvec::SmallVec;
use std::sync::Arc;

/// The approximate memory overhead of an entry besides its body.
const ENTRY_BYTES: usize = 256;

/// A thing and the name of one of its properties.
type PropertyKey = (B256, Arc<str>);

/// The body of a message. A typical reading is inline, so that replacing it allocates and frees nothing.
pub(crate) type CachedBody = SmallVec<[u8; 96]>;

/// A message as it was received from a device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CachedMessage {
    pub(crate) body: CachedBody,
    /// The arrival time in Unix milliseconds.
    pub(crate) at_ms: u64,
    /// Whether the message was retained by the broker and may therefore be older.
    pub(crate) is_retained: bool,
    /// The version of the subscription that delivered the message and would deliver any newer one.
    pub(crate) feed: Option<u64>,
}

/// The last message of each property, with least-recently-used eviction.
pub(crate) struct MessageCache {
    values: LruMap<PropertyKey, CachedMessage, Unlimited>,
    bytes: usize,
}

impl Default for MessageCache {
    fn default() -> Self {
        Self { values: LruMap::new(Unlimited), bytes: 0 }
    }
}

impl MessageCache {
    /// Stores a message and returns its time. For a retained message that is already cached, this is the time of its
    /// first arrival.
    pub(crate) fn put(&mut self, property: PropertyKey, mut message: CachedMessage) -> u64 {
        let known = self.values.get(&property);
        if let Some(known) = known.as_deref().filter(|known| message.is_retained && known.body == message.body) {
            let feed = message.feed.or(known.feed);
            message = CachedMessage { feed, at_ms: message.at_ms.min(known.at_ms), ..known.clone() };
        }
        let at_ms = message.at_ms;
        self.bytes = self.bytes.saturating_add(weight(&message));
        match known {
            Some(known) => self.bytes = self.bytes.saturating_sub(weight(&std::mem::replace(known, message))),
            None => _ = self.values.insert(property, message),
        }
        while self.bytes > MESSAGE_CACHE_BYTES_MAX
            && let Some((_, oldest)) = self.values.pop_oldest()
        {
            self.bytes = self.bytes.saturating_sub(weight(&oldest));
        }
        at_ms
    }

    pub(crate) fn get(&self, property: &PropertyKey) -> Option<&CachedMessage> {
        self.values.peek(property)
    }
}

fn weight(message: &CachedMessage) -> usize {
    message.body.len().saturating_add(ENTRY_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(cache: &mut MessageCache, name: &str, body: &[u8], at_ms: u64, is_retained: bool) -> u64 {
        cache.put(
            (B256::ZERO, name.into()),
            CachedMessage { body: CachedBody::from_slice(body), at_ms, is_retained, feed: None },
        )
    }

    #[test]
    fn retained_value_keeps_time_of_first_arrival() {
        let mut cache = MessageCache::default();
        let messages = [("21", true), ("21", true), ("21", false), ("21", true), ("22", true), ("21", true)];
        let times = (1..)
            .zip(messages)
            .map(|(now, (body, is_retained))| put(&mut cache, "t", body.as_bytes(), now, is_retained));
        // Message n arrives at time n. A retained message that repeats the cached body keeps the time of that body.
        assert_eq!(times.collect::<Vec<_>>(), [1, 1, 3, 3, 5, 6]);
    }

    #[test]
    fn evicts_oldest_entry_past_size_limit() {
        let mut cache = MessageCache::default();
        put(&mut cache, "old", &vec![0; MESSAGE_CACHE_BYTES_MAX - 2 * ENTRY_BYTES], 1, false);
        put(&mut cache, "new", b"", 2, false);
        assert!(cache.get(&(B256::ZERO, "old".into())).is_some());
        put(&mut cache, "new", b"1", 3, false);
        assert!(cache.get(&(B256::ZERO, "old".into())).is_none());
    }
}
