//! Queries for messages and devices.
use super::{
    files::Source,
    index::{PartRef, Summary},
    part::Part,
    stream::{Loaded, StreamStore},
};
use crate::{
    Commitment, Device, DeviceKey, Error, Message, PAGE_BYTES_MAX, PAGE_MESSAGES_MAX, Span, batch::DatedMessage,
    ranges::overlap, readings::within,
};
use alloy_primitives::{Address, B256};
use pervade_contracts::SigningDomain;
use pervade_readings::{MessageFault, Readings, Signer};
use pervade_semantics::{DecodedPayload, EventTime};
use std::{collections::BTreeMap, fmt, ops::RangeInclusive, sync::Arc};

/// The identity of a message. It is the same on every node, whatever the node's scope and whatever has been erased.
///
/// Its order is the canonical order of a stream's messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The number of the batch.
    pub batch: u64,
    /// The tag of the device.
    pub device: B256,
    /// The index among the device's messages in the batch.
    pub index: u8,
}

/// The place of a message in the history of its device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cursor {
    /// The event times of the message.
    pub span: Span,
    /// The number of the batch.
    pub batch: u64,
    /// The index among the device's messages in the batch.
    pub index: u8,
}

/// A committed message.
#[derive(Clone, PartialEq, Eq)]
pub struct StoredMessage {
    /// The identity of the message.
    pub position: Position,
    /// The number of the block that committed the batch.
    pub block_number: u64,
    /// The time of that block, in Unix seconds.
    pub block_time: u64,
    /// The gateway that committed the batch.
    pub gateway: Address,
    /// The ID of the device.
    pub device_id: Arc<str>,
    /// The key of the device, if it has one.
    pub key: Option<DeviceKey>,
    /// The declared event times.
    pub span: Span,
    /// The message.
    pub message: Message,
    /// Whether the store has verified the signature on arrival. Otherwise, [`Self::read`] checks it.
    pub is_verified: bool,
}

impl StoredMessage {
    /// Returns the cursor from which a [`DeviceQuery`] resumes after this message.
    pub fn cursor(&self) -> Cursor {
        Cursor { span: self.span, batch: self.position.batch, index: self.position.index }
    }

    /// Does the same as [`Message::read`] on the chain `domain`, but skips a signature that the store has verified.
    ///
    /// # Errors
    /// Returns the reason why the message yields no readings.
    pub fn read(
        &self,
        domain: SigningDomain,
        decode: impl FnOnce(EventTime) -> Option<DecodedPayload>,
    ) -> Result<Readings, MessageFault> {
        let message = &self.message;
        let tag = self.position.device;
        if let Some(key) = &self.key
            && self.is_verified
            && !message.is_raw()
        {
            return within(self.span, pervade_readings::read_verified(message.into(), key, decode)?);
        }
        message.read(self.span, self.key.as_ref().map(|key| Signer { tag, key, domain }), decode)
    }
}

impl fmt::Debug for StoredMessage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = formatter.debug_struct("StoredMessage");
        fields.field("position", &self.position).field("message", &self.message).finish_non_exhaustive()
    }
}

/// The direction of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Ascending.
    OldestFirst,
    /// Descending.
    NewestFirst,
}

impl Order {
    /// Maps numbers so that those that come first in this order are smallest.
    fn rank(self, number: u64) -> u64 {
        if self == Self::OldestFirst { number } else { !number }
    }

    /// Returns the smallest rank in a range.
    fn first_rank(self, range: &RangeInclusive<u64>) -> u64 {
        self.rank(*range.start()).min(self.rank(*range.end()))
    }

    fn rank_cursor(self, cursor: Cursor) -> [u64; 3] {
        [self.first_rank(&cursor.span.times_ms()), self.rank(cursor.batch), self.rank(cursor.index.into())]
    }
}

/// A query for the messages of one device, ordered by the end of their spans that comes first in its direction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceQuery {
    /// The tag of the device.
    pub device: B256,
    /// The event times that the spans of the messages must overlap, in Unix milliseconds.
    pub times_ms: RangeInclusive<u64>,
    /// The numbers of the batches.
    pub batches: RangeInclusive<u64>,
    /// The direction.
    pub order: Order,
    /// The last message of the previous page.
    pub after: Option<Cursor>,
    /// The maximum number of messages. At most [`PAGE_MESSAGES_MAX`] are returned.
    pub limit: usize,
}

impl DeviceQuery {
    /// Returns a query for all messages of a device, oldest first.
    pub fn new(device: B256) -> Self {
        let times_ms = 0..=u64::MAX;
        let batches = 0..=u64::MAX;
        Self { device, times_ms, batches, order: Order::OldestFirst, after: None, limit: PAGE_MESSAGES_MAX }
    }
}

/// A page of results. It ends at the limit of the query, or once it has [`PAGE_BYTES_MAX`] bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// The messages.
    pub messages: Vec<StoredMessage>,
    /// Whether more messages follow the last one.
    pub has_more: bool,
}

/// Collects the items with the smallest keys, from a source in any order.
struct Smallest<K, T> {
    items: BTreeMap<K, (T, usize)>,
    limit: usize,
    bytes: usize,
    /// The smallest key that did not fit.
    cutoff: Option<K>,
}

impl<K: Ord, T> Smallest<K, T> {
    fn new(limit: usize) -> Self {
        Self { items: BTreeMap::new(), limit, bytes: 0, cutoff: None }
    }

    /// Returns whether an item with this key, or a larger one, can still be part of the result.
    fn admits(&self, key: &K) -> bool {
        self.cutoff.as_ref().is_none_or(|cutoff| key < cutoff)
    }

    fn insert(&mut self, key: K, item: T, bytes: usize) {
        if !self.admits(&key) || self.items.contains_key(&key) {
            return;
        }
        self.items.insert(key, (item, bytes));
        self.bytes += bytes;
        while let (count, Some(last)) = (self.items.len(), self.items.last_entry())
            && (count > self.limit || self.bytes - last.get().1 >= PAGE_BYTES_MAX)
        {
            let (key, (_, bytes)) = last.remove_entry();
            self.bytes -= bytes;
            self.cutoff = Some(key);
        }
    }

    fn into_items(self) -> Vec<T> {
        self.items.into_values().map(|(item, _)| item).collect()
    }
}

impl<K: Ord> Smallest<K, StoredMessage> {
    fn into_page(self) -> Page {
        Page { has_more: self.cutoff.is_some(), messages: self.into_items() }
    }
}

/// The parts that a query has to consider.
struct Filter {
    device: Option<u32>,
    times_ms: RangeInclusive<u64>,
    batches: RangeInclusive<u64>,
}

/// Answers the queries of one stream.
pub struct StreamReader {
    stream: Arc<StreamStore>,
}

impl StreamReader {
    pub fn new(stream: Arc<StreamStore>) -> Self {
        Self { stream }
    }

    /// Implements [`Store::some_device_messages`](super::Store::some_device_messages).
    pub fn some_device_messages(&self, query: &DeviceQuery, reads_max: usize) -> Result<Page, Error> {
        let Some((number, device)) = self.device(query.device)? else { return Ok(Page::default()) };

        // A later page need not search the times that precede its cursor.
        let order = query.order;
        let (from_ms, to_ms) = query.times_ms.clone().into_inner();
        let times_ms = match (query.after, order) {
            (None, _) => from_ms..=to_ms,
            (Some(after), Order::OldestFirst) => from_ms.max(after.span.first_ms)..=to_ms,
            (Some(after), Order::NewestFirst) => from_ms..=to_ms.min(after.span.last_ms),
        };
        let after = query.after.map(|after| order.rank_cursor(after));
        let filter = Filter { device: Some(number), times_ms, batches: query.batches.clone() };

        let mut found = Smallest::new(query.limit.min(PAGE_MESSAGES_MAX));
        let mut reads = 0;
        self.search(
            &filter,
            &mut found,
            |times_ms, batches| [order.first_rank(times_ms), order.first_rank(batches), 0],
            |found, source, part| {
                if reads == reads_max {
                    // No key precedes this one, so the search ends.
                    found.cutoff = Some([0; 3]);
                    return Ok(());
                }
                reads += 1;
                let part = Part::open(source, part.offset)?;
                let erasure = self.stream.state.read().tombstones.of(&part.label.commitment);
                let mut messages = part.messages_of(number)?;
                messages.retain(|dated| !erasure.covers(device.tag, dated.span));
                for stored in describe(part.label.commitment, &device, messages) {
                    let key = order.rank_cursor(stored.cursor());
                    let bytes = stored.message.size();
                    if stored.span.overlaps(&filter.times_ms) && Some(key) > after {
                        found.insert(key, stored, bytes);
                    }
                }
                Ok(())
            },
        )?;
        Ok(found.into_page())
    }

    /// Implements [`Store::device_batches`](super::Store::device_batches).
    pub fn device_batches(
        &self,
        device: B256,
        batches: RangeInclusive<u64>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<u64>, Error> {
        let Some(number) = self.stream.state.read().devices.number(device) else { return Ok(Vec::new()) };
        let mut found = Smallest::new(limit);
        self.search(
            &Filter { device: Some(number), times_ms: 0..=u64::MAX, batches },
            &mut found,
            |_, batches| order.first_rank(batches),
            |found, _, part| {
                found.insert(order.rank(part.batch), part.batch, 0);
                Ok(())
            },
        )?;
        Ok(found.into_items())
    }

    /// Implements [`Store::batch`](super::Store::batch).
    pub fn batch(&self, batch: u64) -> Result<Option<Vec<StoredMessage>>, Error> {
        let loaded = self.stream.state.read().load(batch)?;
        Ok(loaded.map(|Loaded { commitment, contents, .. }| {
            contents
                .entries
                .into_iter()
                .flat_map(|entry| describe(commitment, &entry.device, entry.messages.list))
                .collect()
        }))
    }

    /// Implements [`Store::messages`](super::Store::messages).
    pub fn messages(&self, batches: RangeInclusive<u64>, after: Option<Position>, limit: usize) -> Result<Page, Error> {
        let next_held = |from: u64| self.stream.state.read().any.next_from(from).filter(|batch| batch <= batches.end());
        let mut found = Smallest::new(limit.min(PAGE_MESSAGES_MAX));
        let mut next = next_held(after.map_or(0, |after| after.batch).max(*batches.start()));
        while let Some(batch) = next.filter(|_| found.cutoff.is_none()) {
            for stored in self.batch(batch)?.into_iter().flatten() {
                let position = stored.position;
                let bytes = stored.message.size();
                if Some(position) > after {
                    found.insert(position, stored, bytes);
                }
            }
            next = batch.checked_add(1).and_then(next_held);
        }
        Ok(found.into_page())
    }

    /// Implements [`Store::commitments`](super::Store::commitments).
    pub fn commitments(
        &self,
        batches: RangeInclusive<u64>,
        times_ms: RangeInclusive<u64>,
        limit: usize,
    ) -> Result<Vec<Commitment>, Error> {
        let mut found = Smallest::new(limit);
        self.search(
            &Filter { device: None, times_ms, batches },
            &mut found,
            |_, batches| *batches.start(),
            |found, source, part| {
                found.insert(part.batch, Part::open(source, part.offset)?.label.commitment, 0);
                Ok(())
            },
        )?;
        Ok(found.into_items())
    }

    /// Implements [`Store::erased_across`](super::Store::erased_across).
    pub fn erased_across(&self, time_ms: u64, is_selected: impl Fn(B256) -> bool) -> Result<Option<Span>, Error> {
        let mut found = None;
        let filter = Filter { device: None, times_ms: time_ms..=time_ms, batches: 0..=u64::MAX };
        self.search(
            &filter,
            &mut Smallest::<u8, ()>::new(0),
            |_, _| 0,
            |_, source, part| {
                let part = Part::open(source, part.offset)?;
                let erasure = self.stream.state.read().tombstones.of(&part.label.commitment);
                let evidence = part.evidence()?;
                let erased =
                    evidence.hidden_spans().filter(|(tag, span)| is_selected(*tag) && erasure.covers(*tag, *span));
                let across =
                    erased.map(|(_, span)| span).filter(|span| span.first_ms < time_ms && time_ms <= span.last_ms);
                found = across.chain(found).reduce(Span::join);
                Ok(())
            },
        )?;
        Ok(found)
    }

    /// Returns the number and the description of a device that has messages.
    pub fn device(&self, tag: B256) -> Result<Option<(u32, Device)>, Error> {
        let state = self.stream.state.read();
        let number = state.devices.number(tag);
        Ok(number.zip(state.devices.read(number)?.pop()))
    }

    /// Passes the matching parts to `collect`, except those that cannot improve `found`.
    ///
    /// `bound` returns the smallest key that a span of times and of batch numbers can have.
    fn search<K: Ord, T>(
        &self,
        filter: &Filter,
        found: &mut Smallest<K, T>,
        bound: impl Fn(&RangeInclusive<u64>, &RangeInclusive<u64>) -> K,
        mut collect: impl FnMut(&mut Smallest<K, T>, &Source, &PartRef) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let matching_bound = |times_ms: RangeInclusive<u64>, batches: RangeInclusive<u64>| {
            (overlap(&times_ms, &filter.times_ms) && overlap(&batches, &filter.batches))
                .then(|| bound(&times_ms, &batches))
        };
        let segment_bound = |summary: &Summary| matching_bound(summary.times_ms(), summary.any.bounds()?);
        let mut segments: Vec<(K, usize)> = (self.stream.state.read().segments.iter().enumerate())
            .filter_map(|(position, segment)| Some((segment_bound(&segment.summary)?, position)))
            .collect();
        segments.sort_unstable();

        // In the order of their bounds, the first segment or part that cannot improve the result rules out the rest.
        for (key, position) in segments {
            if !found.admits(&key) {
                break;
            }
            // The open file keeps its contents if an erasure replaces it, so the lock need not be kept.
            let (source, parts) = {
                let segment = &self.stream.state.read().segments[position];
                (segment.source()?, segment.parts(filter.device)?)
            };
            let keyed = |part: PartRef| Some((matching_bound(part.times_ms(), part.batch..=part.batch)?, part));
            let mut parts: Vec<_> = parts.into_iter().filter_map(keyed).collect();
            parts.sort_unstable_by(|a, b| a.0.cmp(&b.0));
            for (key, part) in parts {
                if !found.admits(&key) {
                    break;
                }
                collect(found, &source, &part)?;
            }
        }
        Ok(())
    }
}

/// Describes the messages of one device in a batch.
fn describe(
    commitment: Commitment,
    device: &Device,
    messages: Vec<DatedMessage>,
) -> impl Iterator<Item = StoredMessage> + use<> {
    let key = device.key.clone();
    let device_id: Arc<str> = device.id.as_str().into();
    let device = device.tag;
    messages.into_iter().map(move |DatedMessage { index, span, message, is_verified, .. }| StoredMessage {
        position: Position { batch: commitment.number, device, index },
        block_number: commitment.block_number,
        block_time: commitment.block_time,
        gateway: commitment.header.gateway,
        device_id: device_id.clone(),
        key: key.clone(),
        span,
        message,
        is_verified,
    })
}
