//! [`LastHeard`]: what things said last, and when. It is the answer for a thing that speaks once an hour. And a value that a broker has
//! retained is as old as its first arrival, however often it is read: else a dead sensor would look alive.
use super::limits::LAST_HEARD_BYTES_MAX;
use alloy_primitives::{B256, Bytes};
use schnellru::{LruMap, Unlimited};
use std::sync::Arc;

/// What an entry takes beside its body, roughly.
const ENTRY_BYTES: usize = 256;

/// A thing, and one of its properties.
type Property = (B256, Arc<str>);

/// A value as a thing said it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Heard {
    pub(crate) body: Bytes,
    /// When it came, unix milliseconds.
    pub(crate) at_ms: u64,
    /// It came as a retained value: it may be older.
    pub(crate) is_retained: bool,
    /// The subscription that brought it, and would bring a newer one.
    pub(crate) feed: Option<u64>,
}

/// The last value of each property; the oldest are forgotten.
pub(crate) struct LastHeard {
    values: LruMap<Property, Heard, Unlimited>,
    bytes: usize,
}

impl Default for LastHeard {
    fn default() -> Self {
        Self { values: LruMap::new(Unlimited), bytes: 0 }
    }
}

impl LastHeard {
    /// Keeps a value, and answers with its time: that of its first arrival, if it is retained and known.
    pub(crate) fn put(&mut self, property: Property, mut heard: Heard) -> u64 {
        if let Some(known) = self.values.remove(&property) {
            self.bytes = self.bytes.saturating_sub(weight(&known));
            if heard.is_retained && known.body == heard.body {
                heard = Heard { feed: heard.feed.or(known.feed), at_ms: heard.at_ms.min(known.at_ms), ..known };
            }
        }
        let at_ms = heard.at_ms;
        self.bytes = self.bytes.saturating_add(weight(&heard));
        self.values.insert(property, heard);
        while self.bytes > LAST_HEARD_BYTES_MAX
            && let Some((_, oldest)) = self.values.pop_oldest()
        {
            self.bytes = self.bytes.saturating_sub(weight(&oldest));
        }
        at_ms
    }

    pub(crate) fn get(&self, property: &Property) -> Option<&Heard> {
        self.values.peek(property)
    }
}

fn weight(heard: &Heard) -> usize {
    heard.body.len().saturating_add(ENTRY_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(all: &mut LastHeard, name: &str, body: &[u8], (at_ms, is_retained): (u64, bool)) -> u64 {
        all.put((B256::ZERO, name.into()), Heard { body: body.to_vec().into(), at_ms, is_retained, feed: None })
    }

    #[test]
    fn a_retained_value_is_as_old_as_its_first_arrival_until_another_comes() {
        let mut all = LastHeard::default();
        let said = [("21", true), ("21", true), ("21", false), ("21", true), ("22", true), ("21", true)];
        let times =
            (1..).zip(said).map(|(now, (body, is_retained))| put(&mut all, "t", body.as_bytes(), (now, is_retained)));
        assert_eq!(times.collect::<Vec<_>>(), [1, 1, 3, 3, 5, 6]);
    }

    #[test]
    fn the_oldest_is_forgotten_one_byte_past_the_limit() {
        let mut all = LastHeard::default();
        put(&mut all, "old", &vec![0; LAST_HEARD_BYTES_MAX - 2 * ENTRY_BYTES], (1, false));
        put(&mut all, "new", b"", (2, false));
        assert!(all.get(&(B256::ZERO, "old".into())).is_some());
        put(&mut all, "new", b"1", (3, false));
        assert!(all.get(&(B256::ZERO, "old".into())).is_none());
    }
}
