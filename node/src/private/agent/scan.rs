//! [`DeviceScan`]: reads the stored messages of one device in a period, and tracks the batches that are missing.
use crate::private::{
    Result,
    chain::{AHEAD_SECONDS_MAX, Head},
    ranges::Ranges,
};
use alloy_primitives::B256;
use pervade_contracts::private::{BatchHeader, MessageRef};
use pervade_private_streams::{Access, DeviceQuery, Message, Scope, Store};
use pervade_rpc::Mappings;
use std::{collections::BTreeSet, ops::Range};

/// The maximum number of batches that [`DeviceScan::advance`] examines, so that a long period delays no other work.
const ADVANCE_BATCHES_MAX: u64 = 4_096;

/// A function that receives a message with its batch and its position among those of the device, or `None` if
/// the batch has only messages of the device that this node may not read. A misdated message is `None` too.
type Visitor<'a> = dyn FnMut(&BatchHeader, Option<(usize, MessageRef<'_>)>) + 'a;

#[derive(Clone)]
pub(super) struct DeviceScan {
    stream: B256,
    query: DeviceQuery,
    /// The Unix seconds that a batch must overlap.
    times: Range<u64>,
    /// The first batch that has not been examined.
    next: u64,
    /// The examined batches that count, but were not in the store.
    pub(super) gaps: Ranges,
    /// The revision of the store at which the gaps were last checked.
    revision: Option<u64>,
}

impl DeviceScan {
    /// Starts the scan of a stream that has `batches` batches.
    pub(super) fn new(
        head: &mut Head<'_>,
        stream: B256,
        device: B256,
        times: Range<u64>,
        batches: u64,
    ) -> Result<Self> {
        // Block times never decrease, so the batches that end before the start can be skipped by binary search.
        let (mut next, mut end) = (1, batches.saturating_add(1));
        while next < end {
            let middle = next.midpoint(end);
            match head.batch(stream, middle)?.blockTime.saturating_add(AHEAD_SECONDS_MAX) < times.start {
                true => next = middle + 1,
                false => end = middle,
            }
        }
        Ok(Self { stream, query: DeviceQuery::new(device), times, next, gaps: Ranges::default(), revision: None })
    }

    /// Leaves out the messages from outside the period, so that all nodes visit the same ones whatever else they hold.
    pub(super) fn within_period(mut self) -> Self {
        self.query.times_ms =
            self.times.start.saturating_mul(1_000)..=self.times.end.saturating_mul(1_000).saturating_sub(1);
        self
    }

    /// Returns whether all batches up to `batches` have been examined.
    pub(super) const fn has_examined(&self, batches: u64) -> bool {
        self.next > batches
    }

    /// Visits a bounded number of new batches, and the gaps that have been stored since the last `revision` of the store.
    pub(super) fn advance(
        &mut self,
        head: &mut Head<'_>,
        store: &Store,
        batches: u64,
        revision: u64,
        visit: &mut Visitor<'_>,
    ) -> Result<()> {
        let access = Access::during(self.times.start, self.times.end);
        if self.revision != Some(revision) {
            for number in self.gaps.clone().iter() {
                if self.is_stored(store, number, &access)? {
                    let batch = head.batch(self.stream, number)?;
                    self.read(head, store, &batch, visit)?;
                    self.gaps.remove(number);
                }
            }
            self.revision = Some(revision);
        }
        for number in self.next..=batches.min(self.next.saturating_add(ADVANCE_BATCHES_MAX - 1)) {
            let batch = head.batch(self.stream, number)?;
            if batch.overlaps(self.times.start, self.times.end) {
                match self.is_stored(store, number, &access)? {
                    true => self.read(head, store, &batch, visit)?,
                    false => self.gaps.insert(number),
                }
            }
            self.next = number + 1;
        }
        Ok(())
    }

    fn is_stored(&self, store: &Store, batch: u64, access: &Access) -> Result<bool> {
        Ok(store.missing(self.stream, batch, &Scope::Devices(BTreeSet::from([self.query.device])), access)?.is_none())
    }

    fn read(&self, head: &mut Head<'_>, store: &Store, batch: &BatchHeader, visit: &mut Visitor<'_>) -> Result<()> {
        let mut query = DeviceQuery { batches: batch.number..=batch.number, ..self.query.clone() };
        let mut mappings = Mappings::default();
        loop {
            let page = store.device_messages(self.stream, &query)?;
            if page.messages.is_empty() && !self.is_stored(store, batch.number, &Access::all())? {
                visit(batch, None);
            }
            for stored in &page.messages {
                let counts = !mappings.is_misdated(&mut head.state, stored)?;
                visit(batch, counts.then(|| (stored.position.index.into(), borrowed(&stored.message))));
            }
            let Some(last) = page.messages.last().filter(|_| page.has_more) else { return Ok(()) };
            query.after = Some(last.cursor());
        }
    }

    /// Returns the block time before which every batch has been visited.
    pub(super) fn complete_before(&self, head: &mut Head<'_>, batches: u64) -> Result<u64> {
        match self.gaps.first().or((!self.has_examined(batches)).then_some(self.next)) {
            Some(first) => Ok(head.batch(self.stream, first)?.blockTime),
            None => Ok(head.time),
        }
    }
}

pub(super) fn borrowed(message: &Message) -> MessageRef<'_> {
    MessageRef {
        time_ms: message.time_ms,
        mapping: message.mapping,
        possible_duplicate: message.possible_duplicate,
        payload: &message.payload,
        signature: &message.signature,
    }
}
