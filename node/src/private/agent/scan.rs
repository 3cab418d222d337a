//! [`DeviceScan`]: reads the stored messages of some devices in a period, and tracks the batches that are missing.
use crate::private::{
    Result,
    chain::{Head, all_end_before},
    ranges::Ranges,
};
use alloy_primitives::B256;
use pervade_contracts::private::{BatchHeader, MessageRef};
use pervade_private_streams::{Access, DeviceQuery, Message, Scope, Store, StoredMessage};
use std::{collections::BTreeSet, ops::Range};

/// The maximum number of batches that [`DeviceScan::advance`] examines, so that a long period delays no other work.
const ADVANCE_BATCHES_MAX: u64 = 4_096;
/// The number of pairs of a batch and a device in it after which a scan pauses, for the same reason.
const ADVANCE_ROWS_MAX: u64 = 16_384;

/// A function that receives a message with its batch, or `None` if the batch has only messages of the device that this
/// node may not read.
type Visitor<'a> = dyn FnMut(&mut Head<'_>, &BatchHeader, Option<&StoredMessage>) -> Result<()> + 'a;

#[derive(Clone)]
pub(super) struct DeviceScan {
    stream: B256,
    devices: BTreeSet<B256>,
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
        devices: BTreeSet<B256>,
        times: Range<u64>,
        batches: u64,
    ) -> Result<Self> {
        let lead = head.state.stream(stream)?.map_or(0, |info| info.maxLeadSeconds);
        // Block times never decrease, so the batches that end before the start can be skipped by binary search.
        let (mut next, mut end) = (1, batches.saturating_add(1));
        while next < end {
            let middle = next.midpoint(end);
            match all_end_before(&head.batch(stream, middle)?, lead, times.start) {
                true => next = middle + 1,
                false => end = middle,
            }
        }
        Ok(Self { stream, devices, times, next, gaps: Ranges::default(), revision: None })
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
        self.examine(head, store, batches, revision, &mut |scan, head, stored| {
            for (batch, device) in
                stored.iter().flat_map(|batch| scan.devices.iter().map(move |device| (batch, *device)))
            {
                let query = DeviceQuery { batches: batch.number..=batch.number, ..DeviceQuery::new(device) };
                let mut is_empty = true;
                scan.read(store, query, &mut |found| {
                    is_empty = false;
                    visit(head, batch, Some(found))
                })?;
                if is_empty && !scan.is_stored(store, batch.number, &Access::all())? {
                    visit(head, batch, None)?;
                }
            }
            Ok(())
        })
    }

    /// Passes the batches that have become readable to `read`, in ascending order. If that fails, they come again.
    fn examine(
        &mut self,
        head: &mut Head<'_>,
        store: &Store,
        batches: u64,
        revision: u64,
        read: &mut dyn FnMut(&Self, &mut Head<'_>, &[BatchHeader]) -> Result<()>,
    ) -> Result<()> {
        let access = Access::during(self.times.start, self.times.end);
        let (mut stored, mut gaps, mut next, mut rows) = (Vec::new(), self.gaps.clone(), self.next, 0);
        if self.revision != Some(revision) {
            for number in self.gaps.iter() {
                if self.is_stored(store, number, &access)? {
                    stored.push(head.batch(self.stream, number)?);
                    gaps.remove(number);
                }
            }
        }
        while next <= batches && next - self.next < ADVANCE_BATCHES_MAX && rows < ADVANCE_ROWS_MAX {
            let batch = head.batch(self.stream, next)?;
            if batch.overlaps(self.times.start, self.times.end) {
                rows += u64::from(batch.count).min(self.devices.len() as u64);
                match self.is_stored(store, next, &access)? {
                    true => stored.push(batch),
                    false => gaps.insert(next),
                }
            }
            next += 1;
        }
        read(self, head, &stored)?;
        (self.gaps, self.next, self.revision) = (gaps, next, Some(revision));
        Ok(())
    }

    fn is_stored(&self, store: &Store, batch: u64, access: &Access) -> Result<bool> {
        Ok(store.missing(self.stream, batch, &Scope::Devices(self.devices.clone()), access)?.is_none())
    }

    fn read(
        &self,
        store: &Store,
        mut query: DeviceQuery,
        visit: &mut dyn FnMut(&StoredMessage) -> Result<()>,
    ) -> Result<()> {
        loop {
            let page = store.device_messages(self.stream, &query)?;
            page.messages.iter().try_for_each(&mut *visit)?;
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
