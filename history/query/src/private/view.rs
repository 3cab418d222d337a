//! [`PrivateView`]: one call's access to the private store.
//!
//! It translates between the IDs and the tags of devices, decodes the messages of a scan, and finds the periods for
//! which a response can lack messages without reading the stream's history.
use super::{
    CommittedMessage, Scan, ScanCursor, Selection, Visit,
    gaps::{erased_by, gap, summarize},
    latest_state,
    rollups::{MINUTE_MS, Rollup},
    scan::{TIME_MAX, WINDOW_BATCHES},
};
use crate::{
    HistoryError, HistoryStores,
    corrections::{Lens, RawMessage, Redecoder, Slot, with_value},
    limits::{OBSERVATION_LAG_BLOCKS_MAX, OBSERVATION_WAIT_MAX},
    observations::{EntryBuilder, Found},
};
use alloy_primitives::{Address, B256, U64};
use pervade_contracts::{
    IPrivateStreams::Committed,
    Rules,
    private::{BatchHeader, ListedDevice, PrivateStream, Tombstone},
};
use pervade_evm_ext::{
    mapping,
    private::{PrivateState, Reader},
};
use pervade_private_access::{Mappings, PrivateProgress, PrivateStreams, Replay, decode_log};
use pervade_private_store::{MessageFault, Position, Readings, Store, StoredMessage};
use pervade_rpc_types::{
    BundleRequest, GapReason, HistoryGap, ObservationEntry, ReadingView, ThingPage, ThingSummary, TrustLevel,
};
use pervade_semantics::{EventTime, Explanation, TimeSource, WorkCounter};
use pervade_storage::{
    AggregateKey, Aggregator, Direction, IndexedObservation, ObservationOrder, ObservationOrigin, ObservationRecord,
    REPEAT_SEARCH_MAX, StateView, Summation,
};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    mem::{replace, take},
    sync::Arc,
    time::Instant,
};
use tokio::{runtime::Handle, time::timeout};

/// The maximum number of missing batches whose times are looked up. Any others could have any time.
const MISSING_HEADERS_MAX: usize = 1_024;
/// The maximum number of a device's newest messages in which a list seeks one with readings.
const LISTED_MESSAGES_MAX: usize = 16;

/// The slots of a message that a correction covers.
struct MessageSlots {
    slots: Vec<Slot>,
    /// Whether the message had no mapping.
    is_blank: bool,
}

/// One call's access to the private store.
pub struct PrivateView<'a> {
    pub(super) stores: &'a HistoryStores,
    service: &'a dyn PrivateStreams,
    /// How far the store had followed the chain when the call opened it.
    pub progress: Arc<PrivateProgress>,
    /// A state that is at least as new as the progress.
    pub(super) state: PrivateState<'a, StateView>,
    mappings: Mappings,
    /// The corrections to apply. A new view applies none.
    lens: Lens,
    /// It is created for the first message that a correction decodes again.
    redecoder: Option<Redecoder<'a>>,
    /// The periods that the call has found to lack readings so far.
    pub(super) gaps: Vec<HistoryGap>,
}

impl<'a> PrivateView<'a> {
    /// Opens the store as it is, or returns `None` if the client lacks the role or the store cannot be read now.
    pub fn if_available(stores: &'a HistoryStores, has_private_role: bool) -> Option<Self> {
        let service = stores.private.as_deref().filter(|_| has_private_role)?;
        let progress = service.progress().borrow().clone();
        let (mappings, lens, gaps) = Default::default();
        progress.is_synced.then(|| Self {
            stores,
            service,
            progress,
            state: latest_state(stores),
            mappings,
            lens,
            redecoder: None,
            gaps,
        })
    }

    /// Opens the store, after waiting briefly for it to reach the head. It must run on a blocking thread.
    pub(crate) fn open(stores: &'a HistoryStores, has_private_role: bool) -> Result<Self, HistoryError> {
        if !has_private_role {
            return Err(HistoryError::PrivateRoleRequired);
        }
        let mut progress = stores.private.as_deref().ok_or(HistoryError::NotReader)?.progress();
        let head = stores.storage().head().number();
        // A client that has just seen a commitment or an erasure also finds its effect here.
        let reached = async { progress.wait_for(|progress| progress.block >= head).await.is_ok() };
        let _ = Handle::current().block_on(timeout(OBSERVATION_WAIT_MAX, reached));
        let is_recent = |view: &Self| head.saturating_sub(view.progress.block) <= OBSERVATION_LAG_BLOCKS_MAX;
        Self::if_available(stores, has_private_role).filter(is_recent).ok_or(HistoryError::PrivateBehind)
    }

    pub(crate) const fn lens(&self) -> &Lens {
        &self.lens
    }

    /// Chooses the corrections to apply, and returns the earlier choice.
    pub(crate) fn set_lens(&mut self, lens: Lens) -> Lens {
        self.redecoder = None;
        replace(&mut self.lens, lens)
    }

    /// Returns the store.
    pub fn store(&self) -> &'a Store {
        self.service.store()
    }

    /// Returns a stream that is known to be registered.
    pub(crate) fn stream(&mut self, stream: B256) -> Result<PrivateStream, HistoryError> {
        self.state.stream(stream)?.ok_or_else(|| not_in_state(stream, "the stream"))
    }

    /// Returns the header of a batch that is known to be committed.
    pub(crate) fn header(&mut self, stream: B256, batch: u64) -> Result<BatchHeader, HistoryError> {
        self.state.batch(stream, batch)?.ok_or_else(|| not_in_state(stream, "a batch"))
    }

    /// Returns how many of the first `count` batches are early. No early batch may follow one that is not.
    pub(crate) fn count_early(
        &mut self,
        stream: B256,
        count: u64,
        is_early: impl Fn(&BatchHeader) -> bool,
    ) -> Result<u64, HistoryError> {
        // Most searches are for the head or for the start of the chain.
        if count == 0 || is_early(&self.header(stream, count)?) {
            return Ok(count);
        }
        if !is_early(&self.header(stream, 1)?) {
            return Ok(0);
        }
        let mut early = 1;
        let mut late = count;
        while late - early > 1 {
            let middle = early.midpoint(late);
            if is_early(&self.header(stream, middle)?) { early = middle } else { late = middle }
        }
        Ok(early)
    }

    /// Returns the number of a stream's batches up to and including a block.
    pub(crate) fn batches_through(&mut self, stream: B256, block: u64) -> Result<u64, HistoryError> {
        let count = self.stream(stream)?.batches;
        self.count_early(stream, count, |header| header.blockNumber <= block)
    }

    /// Returns the last block up to which the node waits for no batch of a stream.
    pub(crate) fn complete_block(&self, stream: B256) -> u64 {
        if self.progress.erasing.contains(&stream) {
            return 0;
        }
        self.progress.streams.get(&stream).map_or(self.progress.block, |block| self.progress.block.min(*block))
    }

    /// Returns the indexes of the transaction and the log that committed a batch, unless the node lacks the block.
    fn commitment_log(&self, stream: B256, batch: u64, block: u64) -> Result<Option<(u32, u32)>, HistoryError> {
        let storage = self.stores.storage();
        if block < storage.first_block() {
            return Ok(None);
        }
        let Some(receipts) = storage.receipts(block)? else { return Ok(None) };
        let logs =
            receipts.iter().zip(0..).flat_map(|(receipt, index)| receipt.logs.iter().map(move |log| (index, log)));
        let commits =
            |log| decode_log::<Committed>(log).is_some_and(|event| (event.stream, event.batch) == (stream, batch));
        Ok(logs.zip(0..).find(|((_, log), _)| commits(*log)).map(|((transaction, _), index)| (transaction, index)))
    }

    /// Returns whether the member is a reader of a stream, or has been one.
    pub(crate) fn is_reader(&self, stream: B256) -> bool {
        self.progress.streams.contains_key(&stream) || self.store().statistics(stream).batches > 0
    }

    /// Returns the spans in which the node's member may read a stream, even if the node does not store that stream.
    pub(crate) fn own_grants(&mut self, stream: B256) -> Result<Vec<Reader>, HistoryError> {
        let Some(member) = self.progress.member.or(self.progress.awaited_member) else { return Ok(Vec::new()) };
        if self.stream(stream)?.member == member {
            return Ok(vec![Reader { member, device: B256::ZERO, from_time: 0, to_time: u64::MAX, margin: 0 }]);
        }
        let readers = self.stores.readers.get(self.stores.storage(), &mut self.state, stream)?;
        Ok(readers.iter().filter(|reader| reader.member == member).copied().collect())
    }

    /// Checks that a stream can be read now.
    pub(crate) fn check_reader(&self, stream: B256) -> Result<(), HistoryError> {
        if self.progress.erasing.contains(&stream) {
            return Err(HistoryError::PrivateBehind);
        }
        if self.is_reader(stream) { Ok(()) } else { Err(HistoryError::NotReader) }
    }

    /// Returns the stream and the ID of a device that has messages in the store.
    pub fn device(&self, tag: B256) -> Result<Option<(B256, String)>, HistoryError> {
        let stream = self.store().stream_of(tag).filter(|stream| !self.progress.erasing.contains(stream));
        let Some(stream) = stream else { return Ok(None) };
        Ok(self.store().device(stream, tag)?.map(|device| (stream, device.id)))
    }

    /// Returns the ID of a device, or that of a stream whose definition the node has.
    pub fn id_of(&mut self, name: B256) -> Result<Option<String>, HistoryError> {
        if let Some((_, id)) = self.device(name)? {
            return Ok(Some(id));
        }
        let Some(stream) = self.state.stream(name)? else { return Ok(None) };
        // Any owner can register the hash of another's definition.
        let definition = self.store().definition(stream.definitionHash)?;
        Ok(definition.filter(|definition| definition.stream() == name).map(|definition| definition.id))
    }

    /// Returns a page of a stream's devices in the order of their tags, each with its newest value.
    pub(crate) fn devices(
        &mut self,
        stream: B256,
        after: Option<B256>,
        limit: usize,
    ) -> Result<ThingPage, HistoryError> {
        self.check_reader(stream)?;
        self.set_lens(Lens::of(self.stores, ReadingView::Corrected)?.for_latest());
        let owner = self.stream(stream)?.owner;
        let mut devices = self.store().devices(stream, after, limit + 1)?;
        let next = (devices.len() > limit).then(|| devices[limit - 1].tag.into());
        devices.truncate(limit);
        let mut things = Vec::with_capacity(devices.len());
        for device in devices {
            let found = self.newest(stream, device.tag)?.into_iter().take(1).collect();
            let fleet = (device.tag != stream).then_some(stream);
            let latest = self.entries(stream, found)?.pop();
            things.push(ThingSummary { thing: device.tag, id: device.id, title: None, owner, fleet, latest });
        }
        Ok(ThingPage { things, next })
    }

    /// Returns the tags and streams that have an ID, each with its owner, among the retired streams or the others.
    pub fn with_id(&mut self, id: &str, is_retired: bool) -> Result<BTreeMap<B256, Address>, HistoryError> {
        let definitions = self.store().definitions_with_id(id)?.into_iter();
        let mut named: Vec<_> = definitions.map(|definition| [definition.stream(); 2]).collect();
        for stream in self.store().streams().into_iter().filter(|stream| !self.progress.erasing.contains(stream)) {
            named.extend(self.store().device_by_id(stream, id)?.map(|device| [device.tag, stream]));
        }
        let mut found = BTreeMap::new();
        for [name, stream] in named {
            let record = self.state.stream(stream)?.filter(|record| record.isRetired == is_retired);
            found.extend(record.map(|record| (name, record.owner)));
        }
        Ok(found)
    }

    fn read(&mut self, stored: &StoredMessage) -> Result<Result<Readings, MessageFault>, HistoryError> {
        Ok(self.mappings.read(&mut self.state, self.stores.spec().signing_domain(), stored)?)
    }

    /// Returns the observations of a message that count, each after its position among all of them, from 1.
    pub(crate) fn decode(
        &mut self,
        stream: B256,
        stored: &StoredMessage,
    ) -> Result<Vec<(u32, ObservationRecord)>, HistoryError> {
        let Some(readings) = self.read_once(stream, stored)? else { return Ok(Vec::new()) };
        // The time of a signed message is the device's own.
        let is_dated_by_backlog = stored.message.is_backlog && stored.message.signature.is_empty();
        let blank = blank_record(stream, stored, &readings);
        let originals = records_of(stream, stored, readings);
        let slots = self.slots_to_decode_again(stream, stored, &originals, &blank);
        let mut records = self.without_repeats(stream, stored, Vec::from_iter((1..).zip(originals)))?;
        if let Some(slots) = slots {
            records = Vec::from_iter((1..).zip(self.decode_again(stored, &slots, records, &blank)?));
        }
        records.retain(|(_, record)| !self.lens.is_invalid(record));
        if is_dated_by_backlog {
            let without_timestamp = records.iter_mut().filter(|(_, it)| it.time_source == TimeSource::Message as u8);
            without_timestamp.for_each(|(_, record)| record.time_source = pervade_rpc_types::TimeSource::Backlog as u8);
        }
        Ok(records)
    }

    /// Returns the slots of a message if a correction covers one. A message without a mapping has that of `blank`.
    fn slots_to_decode_again(
        &self,
        stream: B256,
        stored: &StoredMessage,
        originals: &[ObservationRecord],
        blank: &ObservationRecord,
    ) -> Option<MessageSlots> {
        if !self.lens.redecodings.ranges().concerns(stream) {
            return None;
        }
        // A message in which a mapping has found nothing is a dead letter, and would count twice after its replay.
        let is_blank = stored.message.mapping.is_zero();
        let records = if is_blank { std::slice::from_ref(blank) } else { originals };
        records.iter().find_map(|record| self.lens.redecoding_of(stored.block_number, record))?;
        let mut slots = Vec::new();
        for slot in records.iter().map(Slot::of) {
            if !slots.contains(&slot) {
                slots.push(slot);
            }
        }
        Some(MessageSlots { slots, is_blank })
    }

    /// Returns the values of a message's slots, or those that replace them. A slot that only has repeats yields none.
    fn decode_again(
        &mut self,
        stored: &StoredMessage,
        MessageSlots { slots, is_blank }: &MessageSlots,
        distinct: Vec<(u32, ObservationRecord)>,
        blank: &ObservationRecord,
    ) -> Result<Vec<ObservationRecord>, HistoryError> {
        let message = &stored.message;
        let claimed_ms = message.claimed_id().map_or(message.time_ms, |signed| signed.time_ms);
        let time = EventTime::of_message(claimed_ms, message.time_ms);
        let raw = RawMessage { source: blank.source, mapping: message.mapping, time, payload: message.payload.clone() };
        let redecoder =
            self.redecoder.get_or_insert_with(|| Redecoder::new(self.stores, self.lens.redecodings.clone()));
        let mut records = Vec::new();
        for slot in slots {
            let row = Vec::from_iter(distinct.iter().map(|(_, it)| it).filter(|it| Slot::of(it) == *slot).cloned());
            let Some(first) = row.first().or(is_blank.then_some(blank)) else { continue };
            let replacement = match redecoder.mapping_for(stored.block_number, first) {
                Some(mapping) => redecoder.replace(&raw, slots, first, &row, mapping)?,
                None => None,
            };
            records.extend(replacement.unwrap_or(row));
        }
        Ok(records)
    }

    /// Removes the values that repeat those of earlier messages, if the view leaves them out.
    fn without_repeats(
        &mut self,
        stream: B256,
        stored: &StoredMessage,
        mut records: Vec<(u32, ObservationRecord)>,
    ) -> Result<Vec<(u32, ObservationRecord)>, HistoryError> {
        // A signed message has its own sequence number, even if another mapping has decoded it.
        if !self.lens.omissions.repeats
            || !stored.message.signature.is_empty()
            || !records.iter().any(|(_, it)| it.can_repeat())
        {
            return Ok(records);
        }
        let predecessors = self.mappings.predecessors(self.store(), stream, stored)?;
        let mut searched = 0;
        for earlier in predecessors.iter() {
            let times_ms = earlier.span.times_ms();
            if searched < REPEAT_SEARCH_MAX && records.iter().any(|(_, it)| times_ms.contains(&it.time_ms)) {
                searched += 1;
                let originals = records_of(stream, earlier, self.read(earlier)?.unwrap_or_default());
                records.retain(|(_, it)| !originals.iter().any(|original| it.repeats(original)));
            }
        }
        Ok(records)
    }

    /// Returns the readings of a message, or `None` for a replay and for an invalid message, which is noted as a gap.
    fn read_once(&mut self, stream: B256, stored: &StoredMessage) -> Result<Option<Readings>, HistoryError> {
        let source = stored.position.device;
        let span = stored.span;
        let readings = self.read(stored)?.inspect_err(|fault| {
            let reason = match fault {
                MessageFault::Signature => GapReason::BadSignature,
                MessageFault::Payload => GapReason::Undecodable,
                MessageFault::Misdated => GapReason::Misdated,
            };
            self.gaps.push(gap(reason, Some(source), span.first_ms..span.last_ms.saturating_add(1)));
        });
        let Ok(readings) = readings else { return Ok(None) };

        let domain = self.stores.spec().signing_domain();
        let store = self.store();
        let replay = self.mappings.replay::<HistoryError>(&mut self.state, domain, store, stream, stored, &readings)?;
        if replay == Replay::Certain {
            return Ok(None);
        }

        let possible_duplicate = readings.possible_duplicate || replay == Replay::Possible;
        Ok(Some(Readings { possible_duplicate, ..readings }))
    }

    /// Returns the observations of a message that a scan selects, in the scan's direction.
    fn selected(&mut self, scan: &Scan, stored: &StoredMessage) -> Result<Vec<Found>, HistoryError> {
        let StoredMessage { position, block_number: block, block_time, gateway, .. } = *stored;
        let mut records = self.decode(scan.selection.stream, stored)?;
        records.retain(|(_, record)| scan.accepts(record));
        if scan.is_backward() {
            records.reverse();
        }
        let message = Some(CommittedMessage { position, block_time, gateway });
        Ok(records
            .into_iter()
            .map(|(_, record)| Found { observation: IndexedObservation { block, record }, message })
            .collect())
    }

    /// Offers the selected observations of a scan to `take`, until it returns `false`.
    pub(super) fn visit(
        &mut self,
        scan: &Scan,
        from: Option<ScanCursor>,
        mut take: impl FnMut(Found) -> bool,
    ) -> Result<Option<ScanCursor>, HistoryError> {
        let store = self.store();
        if scan.order == ObservationOrder::Time {
            let timed = |found: Found| (found.observation.record.time_ms, found);
            return scan.by_time(
                store,
                from,
                |stored| Ok(self.selected(scan, stored)?.into_iter().map(timed).collect()),
                take,
            );
        }
        scan.run(store, from, &mut |stored, skipped| {
            let mut rest = self.selected(scan, stored)?.into_iter().zip(0..).skip(skipped as usize);
            Ok(rest
                .find_map(|(found, values_done)| (!take(found)).then_some(Visit::Stop { values_done }))
                .unwrap_or(Visit::Continue))
        })
    }

    /// Returns up to `limit` observations of a scan, and the cursor of the rest.
    pub(crate) fn observations(
        &mut self,
        scan: &Scan,
        from: Option<ScanCursor>,
        limit: usize,
    ) -> Result<(Vec<Found>, Option<ScanCursor>), HistoryError> {
        let mut all = Vec::new();
        let next = self.visit(scan, from, |found| {
            let has_capacity = all.len() < limit;
            all.extend(has_capacity.then_some(found));
            has_capacity
        })?;
        Ok((all, next))
    }

    /// Returns the observations of a device that share the message and the time of its newest one, last first.
    pub(crate) fn newest(&mut self, stream: B256, device: B256) -> Result<Vec<Found>, HistoryError> {
        let selection = Selection { stream, devices: vec![device], ..Selection::default() };
        let scan = Scan::new(selection, 1..=u64::MAX, None, None).newest_first(LISTED_MESSAGES_MAX);
        let mut all: Vec<Found> = Vec::new();
        self.visit(&scan, None, |found| {
            let is_newest = all.first().is_none_or(|newest| newest.shares_message_and_time(&found));
            all.extend(is_newest.then_some(found));
            is_newest
        })?;
        Ok(all)
    }

    /// Returns the position of each message after a batch, or `None` if one scan does not reach them all.
    pub(crate) fn positions_after(&mut self, stream: B256, batch: u64) -> Result<Option<Vec<Position>>, HistoryError> {
        let batches = batch + 1..=self.stream(stream)?.batches;
        let mut positions = Vec::new();
        if batches.is_empty() {
            return Ok(Some(positions));
        }
        let scan = Scan::new(Selection { stream, ..Selection::default() }, batches, None, None);
        let rest = scan.run(self.store(), None, &mut |stored, _| {
            positions.push(stored.position);
            Ok(Visit::Continue)
        })?;
        Ok(rest.is_none().then_some(positions))
    }

    /// Decodes the message that was committed last, by a device or by any in the stream.
    pub(crate) fn explain_newest(
        &mut self,
        stream: B256,
        device: Option<B256>,
    ) -> Result<Option<Explanation>, HistoryError> {
        self.check_reader(stream)?;
        let selection = Selection { stream, devices: Vec::from_iter(device), ..Selection::default() };
        let batches = 1..=self.stream(stream)?.batches;
        let scan = Scan { direction: Direction::Backward, ..Scan::new(selection, batches, None, None) };
        let mut newest = None;
        scan.run(self.store(), None, &mut |stored, _| {
            newest = Some(stored.message.clone());
            Ok(Visit::Stop { values_done: 0 })
        })?;

        let Some(message) = newest else { return Ok(None) };
        let found = mapping(self.stores.spec(), self.stores.storage().latest_view(), message.mapping)?;
        Ok(found
            .map(|found| found.mapping.explain(stream, &message.payload, message.time_ms, &mut WorkCounter::default())))
    }

    /// Adds the block, the transaction and the log of their commitments to observations.
    pub(super) fn entries(&self, stream: B256, found: Vec<Found>) -> Result<Vec<ObservationEntry>, HistoryError> {
        let mut builder = EntryBuilder::default();
        let mut logs = BTreeMap::new();
        let mut entries = Vec::new();
        for Found { observation, message } in found {
            let CommittedMessage { position: Position { batch, .. }, block_time, gateway } =
                message.unwrap_or_default();
            let IndexedObservation { block, record } = observation;
            let log = match logs.entry(batch) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => *new.insert(self.commitment_log(stream, batch, block)?),
            };
            let entry = match log {
                Some((transaction, log)) => {
                    builder.build(self.stores, block, &ObservationRecord { transaction, log: Some(log), ..record })?
                }
                None => ObservationEntry {
                    block_timestamp: U64::from(block_time),
                    from: gateway,
                    ..builder.without_provenance(self.stores, block, &record)?
                },
            };
            let gateway = (entry.trust_level == Some(TrustLevel::Gateway)).then_some(gateway);
            entries.push(ObservationEntry { private: true, gateway, ..entry });
        }
        Ok(entries)
    }

    /// Adds what a scan in chain order would visit, but decodes only the batches that no rollup can stand for.
    pub(super) fn aggregate_batches(
        &mut self,
        scan: &Scan,
        from: Option<ScanCursor>,
        page: &mut Aggregator<AggregateKey>,
    ) -> Result<Option<ScanCursor>, HistoryError> {
        let store = self.store();
        let stream = scan.selection.stream;
        let mut steps = 0;
        let mut next = from.map_or(0, |from| from.position.batch).max(*scan.batches.start());
        loop {
            let window =
                store.commitments(stream, next..=*scan.batches.end(), scan.times_ms.clone(), WINDOW_BATCHES)?;
            for batch in window.iter().map(|commitment| commitment.number) {
                let start = ScanCursor { position: Position { batch, ..Position::default() }, ..ScanCursor::default() };
                if steps > 0 && scan.is_exhausted(steps) {
                    return Ok(Some(start));
                }
                next = batch + 1;
                steps += 1;

                // A rollup stands for a whole batch, so it cannot be used if the cursor lies within the batch.
                let within = from.filter(|from| from.position.batch == batch && *from != start);
                if within.is_none()
                    && !self.is_decoded_again(stream, batch)?
                    && let Some(rollup) = store.memo(stream, batch, || self.roll_up_uncorrected(stream, batch))?
                    && rollup.selected(scan, &self.lens.omissions.invalid).is_some_and(|minutes| page.merge(&minutes))
                {
                    self.gaps.extend(&rollup.gaps);
                    steps += rollup.gaps.len();
                    continue;
                }

                let one = Scan { batches: batch..=batch, ..scan.clone() };
                if let Some(paused) = self.visit(&one, within, |found| page.add_record(found.observation.record))? {
                    return Ok(Some(paused));
                }
            }

            if window.len() < WINDOW_BATCHES {
                return Ok(None);
            }
        }
    }

    /// Returns whether the view may decode some messages of a batch again.
    fn is_decoded_again(&mut self, stream: B256, batch: u64) -> Result<bool, HistoryError> {
        if !self.lens.redecodings.ranges().concerns(stream) {
            return Ok(false);
        }
        let header = self.header(stream, batch)?;
        Ok(self.lens.redecodings.ranges().touches(stream, B256::ZERO, &(header.firstMs..=header.lastMs)))
    }

    /// Rolls up a batch without the corrections, because the rollup outlasts their changes.
    fn roll_up_uncorrected(&mut self, stream: B256, batch: u64) -> Result<Option<Rollup>, HistoryError> {
        let lens = self.set_lens(Lens::of(self.stores, ReadingView::Distinct)?);
        let rollup = self.roll_up(stream, batch);
        self.set_lens(lens);
        rollup
    }

    /// Decodes a batch. Returns `None` if that exceeds the time or the size of a page, or if a mapping is not defined
    /// yet, so that its messages can still get readings.
    fn roll_up(&mut self, stream: B256, batch: u64) -> Result<Option<Rollup>, HistoryError> {
        let mut minutes = Aggregator::new(Summation::every(MINUTE_MS));
        let deadline = Instant::now() + TIME_MAX;
        let noted = take(&mut self.gaps);
        let mut is_usable = true;
        for stored in self.store().batch(stream, batch)?.unwrap_or_default() {
            let gaps = self.gaps.len();
            is_usable = self.decode(stream, &stored)?.into_iter().all(|(_, record)| minutes.add_record(record))
                && (self.gaps.len() == gaps || self.mappings.load(&mut self.state, stored.message.mapping)?.is_some())
                && Instant::now() < deadline;
            if !is_usable {
                break;
            }
        }
        let gaps = replace(&mut self.gaps, noted);
        Ok(is_usable.then(|| Rollup { minutes: minutes.finish(), gaps }))
    }

    pub(super) fn tombstones(&mut self, stream: B256) -> Result<Arc<Vec<Tombstone>>, HistoryError> {
        let count = self.stream(stream)?.tombstones;
        Ok(self.stores.tombstones.get(&mut self.state, stream, count)?)
    }

    /// Returns whether the member may read a batch that the store lacks.
    pub(crate) fn is_missing(&self, stream: B256, batch: u64) -> bool {
        self.progress.missing.get(&stream).is_some_and(|ranges| ranges.iter().any(|range| range.contains(&batch)))
    }

    /// Returns whether a feed must wait at a batch. It need not wait for earlier ones, which it has passed or skipped.
    pub(crate) fn must_wait(&self, stream: B256, header: &BatchHeader) -> bool {
        // A node that has lost its member cannot tell whether it may read the later batches once it is listed again.
        if self.progress.member.is_none()
            && self.store().held(stream).any.last().is_none_or(|run| *run.end() < header.number)
        {
            return true;
        }

        // A batch that has just arrived is still listed as missing, and would be reported as a gap.
        let is_held = || {
            !self.is_missing(stream, header.number)
                && self.store().held(stream).whole.iter().any(|run| run.contains(&header.number))
        };
        header.blockNumber > self.complete_block(stream)
            && (header.blockNumber > self.progress.block || self.progress.erasing.contains(&stream) || !is_held())
    }

    /// Returns the reason why the store lacks a batch.
    fn reason_for(&mut self, stream: B256, header: &BatchHeader) -> Result<GapReason, HistoryError> {
        let member = self.progress.member.unwrap_or_default();
        // An owner gives up on a batch without a dispute on chain.
        let is_given_up = self.is_missing(stream, header.number) && header.blockNumber <= self.complete_block(stream);
        Ok(if is_given_up || self.state.is_disputed(stream, member, header.number)? {
            GapReason::Disputed
        } else if header.blockNumber > self.complete_block(stream) {
            GapReason::Fetching
        } else {
            GapReason::NotReader
        })
    }

    /// Notes the periods of a scan for which the store lacks messages.
    pub(super) fn find_gaps(&mut self, scan: &Scan) -> Result<(), HistoryError> {
        if !scan.batches.is_empty() {
            self.gaps = [self.missing(scan)?, self.unreadable(scan)?, self.erased(scan)?].concat();
        }
        Ok(())
    }

    /// Returns the noted gaps in the range of a scan. They can be wider than what is missing, but never narrower.
    pub(super) fn take_gaps(&mut self, scan: &Scan) -> Result<Vec<HistoryGap>, HistoryError> {
        if scan.batches.is_empty() || scan.times_ms.is_empty() {
            return Ok(Vec::new());
        }
        let last = self.header(scan.selection.stream, *scan.batches.end())?;
        let block_time = if last.is_removed() { u64::MAX } else { last.blockTime };
        let lead = self.stream(scan.selection.stream)?.maxLeadSeconds;
        let newest_ms = block_time.saturating_add(lead).saturating_mul(1_000);
        let newest_ms = newest_ms.saturating_add(Rules::LATEST.limits.observed_ahead_ms_max);
        let times_ms = *scan.times_ms.start()..newest_ms.min(*scan.times_ms.end()).saturating_add(1);
        Ok(summarize(std::mem::take(&mut self.gaps), &times_ms))
    }

    /// Returns the periods of the messages that [`Self::decode`] has rejected, in a call that looks for no other gaps.
    pub(crate) fn take_rejected(&mut self) -> Vec<HistoryGap> {
        summarize(std::mem::take(&mut self.gaps), &(0..u64::MAX))
    }

    /// Returns a gap for each batch of a scan that the member may read and the store lacks.
    pub(super) fn missing(&mut self, scan: &Scan) -> Result<Vec<HistoryGap>, HistoryError> {
        let stream = scan.selection.stream;
        let mut gaps = Vec::new();
        let first = *scan.batches.start();
        let last = *scan.batches.end();
        let mut ranges = self.progress.missing.get(&stream).cloned().unwrap_or_default();
        // The node may not have examined the batches after the complete block yet, for example after a new grant.
        let mut next = self.batches_through(stream, self.complete_block(stream))? + 1;
        if next <= last {
            let held = self.store().held(stream);
            let owner = self.stream(stream)?.member;
            for held in if self.progress.member == Some(owner) { held.whole } else { held.any } {
                ranges.push(next..=held.start().saturating_sub(1));
                next = next.max(held.end() + 1);
            }
            ranges.push(next..=last);
        }
        let mut batches = ranges.iter().flat_map(|range| first.max(*range.start())..=last.min(*range.end()));
        for batch in batches.by_ref().take(MISSING_HEADERS_MAX) {
            let header = self.header(stream, batch)?;
            gaps.push(gap(self.reason_for(stream, &header)?, None, header.firstMs..header.lastMs.saturating_add(1)));
        }
        gaps.extend(batches.next().map(|_| gap(GapReason::Fetching, None, 0..u64::MAX)));
        Ok(gaps)
    }

    fn unreadable(&mut self, scan: &Scan) -> Result<Vec<HistoryGap>, HistoryError> {
        let stream = scan.selection.stream;
        let member = self.progress.member;
        let whole = self.store().held(stream).whole;
        let has_all = whole.iter().any(|held| held.contains(scan.batches.start()) && held.contains(scan.batches.end()));
        if has_all || member == Some(self.stream(stream)?.member) {
            return Ok(Vec::new());
        }
        let all = self.stores.readers.get(self.stores.storage(), &mut self.state, stream)?;
        let is_selected = |device: &B256| device.is_zero() || scan.selection.devices.binary_search(device).is_ok();
        let mut readers = Vec::from_iter(all.iter().filter(|it| Some(it.member) == member && is_selected(&it.device)));
        readers.sort_by_key(|reader| reader.from_time);
        let devices = scan.selection.devices.iter().copied().map(Some);
        let mut gaps = Vec::new();
        for device in devices.chain(scan.selection.devices.is_empty().then_some(None)) {
            let mut start_ms = 0;
            for reader in readers.iter().filter(|reader| reader.device.is_zero() || Some(reader.device) == device) {
                // Thousands of holds can overlap, and must not each take memory for every device.
                let before = start_ms..reader.from_time.saturating_mul(1_000);
                gaps.extend((!before.is_empty()).then(|| gap(GapReason::NotReader, device, before)));
                start_ms = start_ms.max(reader.to_time.saturating_mul(1_000));
            }
            gaps.push(gap(GapReason::NotReader, device, start_ms..u64::MAX));
        }
        Ok(gaps)
    }

    /// Returns the devices of a list: those with one of some tags, or with `None` all of them.
    pub(crate) fn listed_devices(
        &mut self,
        stream: B256,
        list: B256,
        tags: Option<&BTreeSet<B256>>,
    ) -> Result<Vec<ListedDevice>, HistoryError> {
        Ok(self.state.listed_devices(stream, list, tags)?)
    }

    fn erased(&mut self, scan: &Scan) -> Result<Vec<HistoryGap>, HistoryError> {
        let tombstones = self.tombstones(scan.selection.stream)?;
        let devices = &scan.selection.devices;
        let first = self.header(scan.selection.stream, *scan.batches.start())?;
        let relevant = tombstones.iter().filter(|tombstone| {
            let is_selected = tombstone.device.is_zero() || devices.is_empty() || devices.contains(&tombstone.device);
            is_selected && (first.is_removed() || tombstone.throughBatch >= first.number)
        });
        let mut needed = devices.to_vec();
        needed.extend(relevant.clone().filter(|tombstone| tombstone.sparesHolds).map(|tombstone| tombstone.device));
        let holds = self.state.hold_history_of(scan.selection.stream, &needed, &tombstones)?;
        let gaps = relevant.flat_map(|tombstone| erased_by(tombstone, &holds.spared_by(tombstone), devices));
        let mut gaps = summarize(gaps.collect(), &(0..u64::MAX));
        // A message is erased as a whole, even if some of its readings are from other days.
        for erased in gaps.clone() {
            let is_selected =
                |tag| erased.device.is_none_or(|it| it == tag) && (devices.is_empty() || devices.contains(&tag));
            for edge_ms in [erased.from_time_ms, erased.to_time_ms] {
                let across = self.store().erased_across(scan.selection.stream, edge_ms.to(), is_selected)?;
                gaps.extend(across.map(|span| gap(GapReason::Erased, erased.device, span.first_ms..span.last_ms + 1)));
            }
        }
        Ok(gaps)
    }

    /// Returns the block whose state a page proves: the checkpoint if the chain has no certificates, and otherwise
    /// the newest block whose batches have arrived. That block is never before `toBlock`,
    /// because a bundle would then look complete without the batches that the node is still fetching.
    pub(super) fn anchor(&self, stream: B256, request: &BundleRequest) -> Result<u64, HistoryError> {
        let storage = self.stores.storage();
        let examined = self.progress.block;
        let wanted = request.to_block.map_or(examined, |number| number.to::<u64>().min(storage.head().number()));
        if wanted > examined {
            return Err(HistoryError::PrivateBehind);
        }
        let complete = self.complete_block(stream).max(wanted);
        let newest = if examined - complete <= OBSERVATION_LAG_BLOCKS_MAX { complete } else { examined };
        let checkpoint = request.checkpoint.map(|number| number.to::<u64>());
        let Some(number) = checkpoint.filter(|number| *number <= examined) else { return Ok(newest) };
        Ok(if storage.certificate(examined)?.is_none() { number } else { newest })
    }

    /// Fails with the reason why the store lacks messages that the first `proved` tombstones do not cover.
    pub(super) fn fail_as_missing(
        &mut self,
        stream: B256,
        header: &BatchHeader,
        tag: B256,
        proved: usize,
    ) -> Result<(), HistoryError> {
        let tombstones = self.tombstones(stream)?;
        let later = tombstones.get(proved..).unwrap_or_default();
        let holds = self.state.hold_history_of(stream, &[tag], later)?;
        if later.iter().any(|tombstone| tombstone.erases(header, tag, &holds.spared_by(tombstone))) {
            return Err(HistoryError::argument(
                0,
                "messages were erased after the proved block; use a later checkpoint",
            ));
        }
        Err(HistoryError::BatchMissing { batch: header.number, reason: self.reason_for(stream, header)? })
    }
}

fn records_of(stream: B256, stored: &StoredMessage, readings: Readings) -> Vec<ObservationRecord> {
    let blank = blank_record(stream, stored, &readings);
    readings.observations.into_iter().map(|value| with_value(&blank, value)).collect()
}

/// Returns a record with a message's provenance and time, but without a value, a transaction or a log.
fn blank_record(stream: B256, stored: &StoredMessage, readings: &Readings) -> ObservationRecord {
    let source = stored.position.device;
    let trust_level = if readings.is_from_device() { TrustLevel::Device } else { TrustLevel::Gateway };
    ObservationRecord {
        origin: ObservationOrigin::Observed,
        transaction: 0,
        log: None,
        source,
        fleet: (source != stream).then_some(stream),
        trust_level: trust_level as u8,
        possible_duplicate: readings.possible_duplicate,
        mapping_id: stored.message.mapping,
        subject: source,
        property: B256::ZERO,
        kind: 0,
        number: Default::default(),
        exponent: 0,
        time_ms: stored.span.first_ms,
        time_source: TimeSource::Message as u8,
        unit: String::new(),
        data: Default::default(),
    }
}

fn not_in_state(stream: B256, what: &str) -> HistoryError {
    HistoryError::Internal { reason: format!("private stream {stream}: {what} is not in the state") }
}
