//! Searches for the original of a private message that a device or its gateway has sent again.
//!
//! The owner can surround a message with any number of forgeries and of other messages with the same event times. The
//! search therefore has a fixed limit, beyond which a message counts, but may be a duplicate.
use alloy_primitives::B256;
use pervade_private_store::{DeviceQuery, Page, Position, Span, Store, StoredMessage};
use std::{collections::BTreeMap, sync::Arc};

/// The most messages, and the most batches, that one lookup of possible originals reads.
const SEARCHED_MAX: usize = 1_024;
/// The number of lookups that one call keeps.
const BACKLOGS_MAX: usize = 4;

/// Whether a message repeats a valid signed message that was committed earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replay {
    /// It does not, or it is not signed.
    No,
    /// The search has reached its limit.
    Possible,
    /// It does.
    Certain,
}

/// The messages that can have the originals of an unsigned message's readings.
#[derive(Debug)]
pub struct Predecessors {
    pub(crate) page: Arc<Page>,
    pub(crate) places: Vec<usize>,
}

impl Predecessors {
    /// Returns the messages, newest first.
    pub fn iter(&self) -> impl Iterator<Item = &StoredMessage> {
        self.places.iter().map(|place| &self.page.messages[*place])
    }
}

/// Returns the messages of a device that overlap a span, and that can precede the one at a position.
pub(crate) fn look_up(
    store: &Store,
    stream: B256,
    at: Position,
    span: Span,
) -> Result<Arc<Page>, pervade_private_store::Error> {
    // Nothing in its own batch precedes a device's first message, so that batch need not be read again.
    let times_ms = span.times_ms();
    let batches = 0..=at.batch.saturating_sub(u64::from(at.index == 0));
    let query = DeviceQuery { times_ms, batches, limit: SEARCHED_MAX, ..DeviceQuery::new(at.device) };
    store.some_device_messages(stream, &query, SEARCHED_MAX).map(Arc::new)
}

/// The possible originals of all messages that a device has in a batch, by batch and device. The search for replays would
/// otherwise read a backlog again for each of its messages.
#[derive(Debug, Default)]
pub(crate) struct Backlogs(BTreeMap<(u64, B256), Arc<Page>>);

impl Backlogs {
    /// Returns the possible originals of a message and its neighbors, unless they exceed a page.
    pub(crate) fn around(
        &mut self,
        store: &Store,
        stream: B256,
        at: Position,
    ) -> Result<Option<Arc<Page>>, pervade_private_store::Error> {
        let key = (at.batch, at.device);
        if !self.0.contains_key(&key) {
            if self.0.len() >= BACKLOGS_MAX {
                self.0.clear();
            }
            let query =
                DeviceQuery { batches: at.batch..=at.batch, limit: SEARCHED_MAX, ..DeviceQuery::new(at.device) };
            let own = store.device_messages(stream, &query)?.messages;
            let Some(span) = own.iter().map(|it| it.span).reduce(Span::join) else { return Ok(None) };
            let query = DeviceQuery { times_ms: span.times_ms(), batches: 0..=at.batch, ..query };
            self.0.insert(key, Arc::new(store.some_device_messages(stream, &query, SEARCHED_MAX)?));
        }
        Ok(self.0.get(&key).filter(|page| !page.has_more).cloned())
    }
}
