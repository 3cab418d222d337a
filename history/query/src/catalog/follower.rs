//! The thread that loads the catalog from the state and keeps it up to date.
//!
//! It always reads the latest state, which can be ahead of the blocks that it has followed. Any change since then has
//! a log in a later block, so the catalog converges. Reads happen outside the catalog's lock.
use super::{
    alarms::{Alarm, AlarmKey, AlarmKind, AlarmStream},
    retired::registration_at,
    table::Catalog,
    values::{Column, LatestValue, to_float},
};
use crate::{
    HistoryError, HistoryStores,
    corrections::Lens,
    observations::{Search, public_history},
};
use alloy_primitives::{Address, B256, BloomInput, Log, U256, map::HashMap};
use alloy_sol_types::SolEvent;
use parking_lot::{RwLock, RwLockReadGuard};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{self, FiringKind, TriggerStatus};
use pervade_evm_ext::{mapping, private::PrivateState, things};
use pervade_host::priority::lower_priority_for_heavy_work;
use pervade_rpc_types::ReadingView;
use pervade_storage::{
    ContentCursor, LogFilter, ObservationFilter, ObservationQuery, ObservationRecord, Storage, StorageError,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io, mem,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// The time between two checks for new blocks.
const POLL: Duration = Duration::from_millis(100);
/// The time after a failure until the catalog is loaded again.
const RETRY: Duration = Duration::from_secs(5);
/// The maximum number of blocks in one step. It also exceeds the number of blocks by which the state on disk can lag.
const STEP_BLOCKS_MAX: u64 = 64;
/// The maximum number of instances that are read again between two steps.
const STEP_INSTANCES_MAX: usize = 256;
/// The maximum number of blob slots in one read.
const READ_MAX: usize = 1_024;
/// The number of messages or values after which the catalog is locked to apply them.
const ARRIVALS_MAX: usize = 1_024;
/// The maximum number of pairs of subject and property that are read for a thing when it is first listed.
const SERIES_MAX: usize = 64;
/// The maximum number of earlier blocks that are read for their alarms at startup.
const ALARM_BLOCKS_MAX: usize = 1 << 16;
/// The number of triggers in one search of the log index.
const SEARCH_TRIGGERS_MAX: usize = 64;
/// The maximum number of cached columns. When the cache is full, it is cleared.
const COLUMNS_MAX: usize = 4_096;

/// The events after which a thing's registration is read again.
const THING_EVENTS: [B256; 6] = [
    IThings::ThingRegistered::SIGNATURE_HASH,
    IThings::Enrolled::SIGNATURE_HASH,
    IThings::ThingUpdated::SIGNATURE_HASH,
    IThings::ThingTransferred::SIGNATURE_HASH,
    IThings::ThingRetired::SIGNATURE_HASH,
    IThings::PresenceChanged::SIGNATURE_HASH,
];
/// The events after which a trigger is read again.
const TRIGGER_EVENTS: [B256; 2] = [IThings::Triggered::SIGNATURE_HASH, IThings::TriggerDeleted::SIGNATURE_HASH];

#[derive(Default)]
struct Shared {
    catalog: RwLock<Catalog>,
    is_stopped: AtomicBool,
}

/// The catalog and its thread. Dropping the handle stops the thread, and waits until it has released the storage.
pub struct CatalogHandle {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl CatalogHandle {
    /// Starts to load the catalog.
    ///
    /// # Errors
    /// Returns an error if the thread cannot be created.
    pub fn start(stores: Arc<HistoryStores>) -> io::Result<Self> {
        let shared = Arc::<Shared>::default();
        let follower = Follower {
            storage: stores.storage().clone(),
            stores,
            shared: shared.clone(),
            columns: HashMap::default(),
            changed_fleets: BTreeSet::new(),
            outdated: Vec::new(),
            watchers: HashMap::default(),
            lens: Lens::default(),
            corrected: BTreeSet::new(),
        };
        let thread = thread::Builder::new().name("catalog".into()).spawn(|| follower.run())?;
        Ok(Self { shared, thread: Some(thread) })
    }

    pub(super) fn read(&self) -> RwLockReadGuard<'_, Catalog> {
        self.shared.catalog.read()
    }
}

impl Drop for CatalogHandle {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            // A panic has already been reported.
            let _ = thread.join();
        }
    }
}

/// The reason why the follower leaves its loop.
#[derive(Debug, thiserror::Error)]
enum Interruption {
    #[error("the server is stopping")]
    Stopped,
    #[error(transparent)]
    Failed(#[from] HistoryError),
}

impl From<StorageError> for Interruption {
    fn from(error: StorageError) -> Self {
        Self::Failed(error.into())
    }
}

type Result<T = ()> = std::result::Result<T, Interruption>;

/// A trigger whose firings are alarms.
#[derive(Clone, Copy)]
struct AlarmTrigger {
    kind: AlarmKind,
    contract: Address,
    thing: B256,
    subject: B256,
    stream: Option<AlarmStream>,
    has_ended: bool,
}

/// The values that have been read from the index, and not yet been offered to their things.
#[derive(Default)]
struct Arrivals {
    /// The source of each message, and the number of its values.
    messages: Vec<(B256, usize)>,
    values: Vec<LatestValue>,
}

impl Arrivals {
    /// Moves the values into the catalog, and adds the things that have an open alarm to `alarmed`.
    fn apply(&mut self, catalog: &mut Catalog, alarmed: &mut BTreeSet<B256>) {
        let mut values = self.values.drain(..);
        for (source, count) in self.messages.drain(..) {
            let mut own = values.by_ref().take(count);
            if catalog.observe_all(&source, &mut own) {
                alarmed.insert(source);
            }
            // A source that is not listed takes none of its values.
            own.for_each(drop);
        }
    }
}

struct Follower {
    stores: Arc<HistoryStores>,
    storage: Storage,
    shared: Arc<Shared>,
    /// The columns by mapping and property, so that things share them.
    columns: HashMap<(B256, B256), Arc<Column>>,
    /// The fleets whose instances are still to be added to `outdated`.
    changed_fleets: BTreeSet<B256>,
    /// The instances that must be read again.
    outdated: Vec<B256>,
    /// The triggers that have raised an alarm, by the thing or fleet that they watch.
    watchers: HashMap<B256, BTreeSet<u64>>,
    /// The corrections that the values reflect, apart from those of `corrected`.
    lens: Lens,
    /// The things whose values must be read again, because their corrections have changed.
    corrected: BTreeSet<B256>,
}

impl Follower {
    fn run(mut self) {
        lower_priority_for_heavy_work();
        while let Err(Interruption::Failed(error)) = self.follow() {
            tracing::warn!(%error, "failed to update the catalog of things; loading it again");
            *self.shared.catalog.write() = Catalog::default();
            self.watchers.clear();
            thread::park_timeout(RETRY);
        }
    }

    fn check_running(&self) -> Result {
        if self.shared.is_stopped.load(Ordering::Relaxed) { Err(Interruption::Stopped) } else { Ok(()) }
    }

    /// Waits until the observation index has a block above `number`, or exists at all. Returns its last block.
    fn wait_for_index(&self, number: Option<u64>) -> Result<u64> {
        loop {
            self.check_running()?;
            match self.storage.next_unindexed_block().map(|next| next - 1) {
                Some(indexed) if Some(indexed) > number => return Ok(indexed),
                _ => thread::park_timeout(POLL),
            }
        }
    }

    fn follow(&mut self) -> Result {
        // The scan of the state sees only what is on disk, so the last blocks are followed in any case.
        let indexed = self.wait_for_index(None)?;
        // A pruning node does not index the blocks that it downloads for agreements.
        let oldest = self.storage.first_indexed_block().saturating_sub(1);
        let mut done = indexed.saturating_sub(STEP_BLOCKS_MAX).max(oldest);
        self.follow_corrections()?;
        self.load_things()?;
        self.load_alarms(done)?;
        let mut is_starting = true;
        loop {
            let lag = self.wait_for_index(None)?.saturating_sub(done);
            if is_starting && lag == 0 {
                is_starting = false;
                self.restore_pruned_alarms()?;
            }
            self.shared.catalog.write().is_loading = is_starting || lag > STEP_BLOCKS_MAX;
            metrics::gauge!("pervade_silence_alarms").set(self.shared.catalog.read().alarms.open_silences());
            let has_refreshed = self.refresh_instances()?;
            if (self.refresh_corrected()? || has_refreshed) && lag == 0 {
                continue;
            }
            let last = self.wait_for_index(Some(done))?.min(done + STEP_BLOCKS_MAX);
            self.follow_corrections()?;
            self.step(done + 1, last)?;
            done = last;
        }
    }

    /// Takes over the corrections of the latest state, and notes the things whose values that can change.
    fn follow_corrections(&mut self) -> Result {
        let lens = loop {
            self.check_running()?;
            match Lens::of(&self.stores, ReadingView::Corrected) {
                // A node that has just started does not know its member yet.
                Err(HistoryError::PrivateBehind | HistoryError::Internal { .. }) => thread::park_timeout(POLL),
                lens => break lens?.for_latest(),
            }
        };
        if lens.is_same(&self.lens) {
            return Ok(());
        }
        let before = BTreeSet::from_iter(self.lens.targets());
        let after = BTreeSet::from_iter(lens.targets());
        let targets = BTreeSet::from_iter(before.symmetric_difference(&after).map(|(_, target)| *target));
        self.lens = lens;
        let catalog = self.shared.catalog.read();
        let things = catalog.entries().iter().map(|entry| (entry.thing, entry.registration.fleet));
        let is_target = |name: &B256| targets.contains(name);
        let concerned = things.filter(|(thing, fleet)| is_target(thing) || fleet.as_ref().is_some_and(is_target));
        self.corrected.extend(concerned.map(|(thing, _)| thing));
        Ok(())
    }

    /// Reads the values of some of the corrected things again, and returns whether there were any.
    fn refresh_corrected(&mut self) -> Result<bool> {
        let has_any = !self.corrected.is_empty();
        let deadline = Instant::now() + POLL;
        while Instant::now() < deadline
            && let Some(thing) = self.corrected.pop_first()
        {
            self.load_values(thing)?;
        }
        Ok(has_any)
    }

    /// Replaces the latest values of a thing with those in the index.
    fn load_values(&mut self, thing: B256) -> Result {
        self.check_running()?;
        let filter = ObservationFilter { sources: vec![thing], from_block: Some(0), ..Default::default() };
        let latest = match public_history(&self.stores, filter.clone(), self.lens.clone(), None)?.latest(SERIES_MAX) {
            Err(HistoryError::Storage(StorageError::ObservationsPruned { .. })) => None,
            page => Some(page?),
        };
        let has_more = latest.as_ref().is_some_and(|page| page.next.is_some());
        let mut found = latest.map(|page| page.items).unwrap_or_default();
        // A thing that reports on many subjects has more series, and any of them can have the newest value.
        if has_more {
            let retained = ObservationFilter { from_block: None, ..filter };
            let mut history = public_history(&self.stores, retained, self.lens.clone(), None)?;
            found.extend(history.search(Search::newest(SERIES_MAX))?.items);
        }

        let values = found.iter().map(|it| self.latest_value(it.observation.block, &it.observation.record));
        let values = values.collect::<Result<Vec<_>>>()?;
        let mut catalog = self.shared.catalog.write();
        catalog.clear_values(&thing);
        catalog.observe_all(&thing, values);
        Ok(())
    }

    fn load_things(&mut self) -> Result {
        let mut cursor = Some(ContentCursor::default());
        while let Some(from) = cursor {
            let page = self.storage.content_slots(&THINGS_ADDRESS, &from, READ_MAX)?;
            for (slot, _) in page.slots {
                self.check_running()?;
                let view = self.storage.latest_view();
                if let Some(thing) = things::thing_described_at(self.stores.spec(), &view, view.number(), slot)? {
                    self.refresh(thing)?;
                }
            }
            cursor = page.next;
        }
        Ok(())
    }

    /// Reads the alarms up to block `last`. The log index skips the firings of other kinds, which can be frequent.
    fn load_alarms(&mut self, last: u64) -> Result {
        let first_at_start = self.storage.first_block();
        let mut triggers = Vec::new();
        while let Some(record) = self.trigger(triggers.len() as u64 + 1)? {
            let is_alarm = AlarmKind::of(record.trigger.kind).is_some();
            triggers.push(is_alarm);
            if is_alarm && record.firings > 0 && record.status != TriggerStatus::Ended {
                self.watchers.entry(record.trigger.thing).or_default().insert(triggers.len() as u64);
            }
        }
        let ids = (1_u64..).zip(triggers).filter(|(_, is_alarm)| *is_alarm);
        let ids: Vec<B256> = ids.map(|(id, _)| U256::from(id).into()).collect();
        let mut blocks = BTreeSet::<u64>::new();
        for ids in ids.chunks(SEARCH_TRIGGERS_MAX) {
            let filter = logs_of(vec![vec![IThings::Triggered::SIGNATURE_HASH], ids.to_vec()]);
            let mut from = Some(last);
            // One block more than is read shows that there are older ones.
            let mut left = ALARM_BLOCKS_MAX + 1;
            while let Some(newest) = from.filter(|_| left > 0) {
                self.check_running()?;
                let (found, rest) = self.storage.newest_blocks_with_logs(&filter, 0, newest, left)?;
                from = rest;
                left = left.saturating_sub(found.len());
                blocks.extend(found);
            }
            while blocks.len() > ALARM_BLOCKS_MAX
                && let Some(skipped) = blocks.pop_first()
            {
                let mut catalog = self.shared.catalog.write();
                catalog.is_truncated = true;
                catalog.alarms.omit_before(skipped + 1);
            }
        }
        for block in blocks {
            let logs = self.logs(block)?;
            self.apply_firings(block, &logs)?;
        }

        // Meanwhile, the node may have pruned further blocks, or backfilled some that the search has missed.
        let first = first_at_start.max(self.storage.first_block());
        if first > 1 {
            self.shared.catalog.write().alarms.omit_before(first);
        }
        Ok(())
    }

    /// Lists the alarms that are still open, but whose firings were in blocks that the node no longer has.
    fn restore_pruned_alarms(&self) -> Result {
        let first = self.storage.first_block();
        if first == 0 {
            return Ok(());
        }
        let catalog = self.shared.catalog.read();
        // The state does not show the conditions of private devices.
        let has_private = self.watchers.iter().any(|(watched, ids)| !ids.is_empty() && catalog.get(watched).is_none());
        let things = Vec::from_iter(catalog.entries().iter().map(|entry| (entry.thing, entry.registration.fleet)));
        drop(catalog);
        self.shared.catalog.write().is_truncated |= has_private;
        things.into_iter().try_for_each(|(thing, fleet)| self.restore_alarms(thing, fleet, first))
    }

    /// Opens an alarm for each condition of a thing that the state shows, and that has none. Its firing is unknown, so it
    /// has no value, and is dated by `block`.
    fn restore_alarms(&self, thing: B256, fleet: Option<B256>, block: u64) -> Result {
        let watchers = fleet.iter().chain([&thing]).filter_map(|watched| self.watchers.get(watched));
        let ids = Vec::from_iter(watchers.flatten().copied());
        if ids.is_empty() {
            return Ok(());
        }
        let filter = ObservationFilter { sources: vec![thing], ..Default::default() };
        let latest = self.storage.latest_retained_observations(&ObservationQuery::new(filter, SERIES_MAX))?.found;
        let time_ms = self.storage.header(block)?.map_or(0, |header| header.timestamp * 1_000);
        let open = self.shared.catalog.read().alarms.open_of_thing(thing);
        for id in ids {
            let Some(AlarmTrigger { kind, contract, subject, .. }) = self.alarm_trigger(id)? else { continue };
            let subjects = BTreeSet::from_iter(latest.iter().map(|it| it.record.subject).chain([thing, subject]));
            for key in subjects.into_iter().map(|subject| AlarmKey { thing, trigger: id, subject }) {
                if !open.contains(&key) && self.is_raised(key)? {
                    let alarm = Alarm {
                        key,
                        kind,
                        contract,
                        stream: None,
                        value: None,
                        time_ms,
                        block,
                        is_late: false,
                        is_open: true,
                    };
                    self.shared.catalog.write().raise(alarm);
                }
            }
        }
        Ok(())
    }

    /// Applies the blocks from `first` to `last`.
    fn step(&mut self, first: u64, last: u64) -> Result {
        for block in self.blocks_with_events(first, last)? {
            let logs = self.logs(block)?;
            self.apply_registrations(&logs)?;
            self.apply_firings(block, &logs)?;
        }

        let mut arrivals = Arrivals::default();
        let mut suspects = BTreeSet::new();
        let storage = self.storage.clone();
        storage.for_each_message(first..=last, |block, records| -> Result {
            self.collect(block, records, &mut arrivals)?;
            if arrivals.messages.len().max(arrivals.values.len()) >= ARRIVALS_MAX {
                self.check_running()?;
                arrivals.apply(&mut self.shared.catalog.write(), &mut suspects);
            }
            Ok(())
        })?;
        arrivals.apply(&mut self.shared.catalog.write(), &mut suspects);

        // A reading arms a trigger again without a log.
        suspects.into_iter().try_for_each(|thing| self.check_alarms(thing))
    }

    /// Returns the blocks from `first` to `last` that have an event of a thing or trigger.
    fn blocks_with_events(&self, first: u64, last: u64) -> Result<Vec<u64>> {
        // The blooms of recent headers are in memory, whereas a search of the index opens an iterator for each event.
        let address = BloomInput::Raw(THINGS_ADDRESS.as_slice());
        for block in first..=last {
            if self.storage.header(block)?.is_none_or(|header| header.logs_bloom.contains_input(address)) {
                let filter = logs_of(vec![[&THING_EVENTS[..], &TRIGGER_EVENTS].concat()]);
                return Ok(self.storage.blocks_with_logs(&filter, block, last, usize::MAX)?);
            }
        }
        Ok(Vec::new())
    }

    /// Returns the logs of the Things precompile in a block.
    fn logs(&self, block: u64) -> Result<Vec<Log>> {
        self.check_running()?;
        let receipts = self.storage.receipts(block)?.unwrap_or_default();
        let logs = receipts.iter().flat_map(|receipt| &receipt.logs);
        Ok(logs.filter(|log| log.address == THINGS_ADDRESS).cloned().collect())
    }

    fn apply_registrations(&mut self, logs: &[Log]) -> Result {
        let changed: BTreeSet<B256> = logs.iter().filter_map(|log| subject_of(log, &THING_EVENTS)).collect();
        for thing in changed {
            if self.shared.catalog.read().get(&thing).is_some_and(|entry| entry.registration.is_fleet) {
                self.changed_fleets.insert(thing);
            }
            self.refresh(thing)?;
        }
        Ok(())
    }

    /// Reads some instances of the fleets that have changed, and returns whether there were any. Instances inherit their
    /// description, owner and retirement. The work is spread out, so that changes to a large fleet cannot delay alarms.
    fn refresh_instances(&mut self) -> Result<bool> {
        if self.outdated.is_empty() && !self.changed_fleets.is_empty() {
            let fleets = mem::take(&mut self.changed_fleets);
            let catalog = self.shared.catalog.read();
            let entries = catalog.entries().iter();
            let instances = entries.filter(|entry| entry.registration.fleet.is_some_and(|of| fleets.contains(&of)));
            self.outdated = instances.map(|entry| entry.thing).collect();
        }
        let batch = self.outdated.split_off(self.outdated.len().saturating_sub(STEP_INSTANCES_MAX));
        batch.iter().try_for_each(|thing| self.refresh(*thing))?;
        Ok(!batch.is_empty())
    }

    /// Reads the registration of a thing or fleet, and its latest values if it is new.
    fn refresh(&mut self, thing: B256) -> Result {
        self.check_running()?;
        let view = self.storage.latest_view();
        let Some(record) = things::thing(self.stores.spec(), &view, view.number(), thing)? else {
            self.shared.catalog.write().remove(&thing);
            return Ok(());
        };
        let fleet = record.fleet;
        let generation = record.generation;
        let is_new = self.shared.catalog.read().get(&thing).is_none();
        self.shared.catalog.write().put(thing, record.into());
        if is_new {
            self.load_values(thing)?;
            // A fleet's trigger keeps the state of a device that is retired and enrolled again.
            if generation > 1 {
                self.restore_alarms(thing, fleet, view.number())?;
            }
        }
        Ok(())
    }

    /// Adds the values of a message that count to `arrivals`.
    fn collect(&mut self, block: u64, records: &[ObservationRecord], arrivals: &mut Arrivals) -> Result {
        let Some(first) = records.first() else { return Ok(()) };
        let before = arrivals.values.len();
        for record in records {
            if self.lens.redecoding_of(block, record).is_some() {
                self.corrected.insert(record.source);
            } else if !self.lens.is_invalid(record) {
                arrivals.values.push(self.latest_value(block, record)?);
            }
        }
        arrivals.messages.push((first.source, arrivals.values.len() - before));
        Ok(())
    }

    fn latest_value(&mut self, block: u64, record: &ObservationRecord) -> Result<LatestValue> {
        Ok(LatestValue::new(self.column(record)?, block, record))
    }

    fn column(&mut self, record: &ObservationRecord) -> Result<Arc<Column>> {
        let key = (record.mapping_id, record.property);
        let property = record.property;
        if let Some(column) = self.columns.get(&key).filter(|column| column.unit == record.unit) {
            return Ok(column.clone());
        }
        let stored = mapping(self.stores.spec(), self.storage.latest_view(), record.mapping_id)?;
        let iri =
            stored.and_then(|stored| stored.iris().find(|(id, _)| *id == property).map(|(_, iri)| iri.to_owned()));
        if self.columns.len() >= COLUMNS_MAX {
            self.columns.clear();
        }
        let column = Arc::new(Column { property, iri, unit: record.unit.clone() });
        self.columns.insert(key, column.clone());
        Ok(column)
    }

    fn trigger(&self, id: u64) -> Result<Option<IThings::triggerOfReturn>> {
        self.check_running()?;
        let view = self.storage.latest_view();
        Ok(things::trigger(self.stores.spec(), &view, view.number(), U256::from(id))?)
    }

    fn alarm_trigger(&self, id: u64) -> Result<Option<AlarmTrigger>> {
        let Some(record) = self.trigger(id)? else { return Ok(None) };
        let Some(kind) = AlarmKind::of(record.trigger.kind) else { return Ok(None) };
        let time = self.storage.head().header().timestamp;
        let view = self.storage.latest_view();
        let number = view.number();
        let id = record.trigger.thing;
        let stream = PrivateState::new(self.stores.spec(), view, number, time).stream(id)?;
        let stream = stream.map(|stream| AlarmStream { id, owner: stream.owner });
        Ok(Some(AlarmTrigger {
            kind,
            contract: record.owner,
            thing: id,
            subject: record.trigger.subject,
            stream,
            has_ended: record.status == TriggerStatus::Ended,
        }))
    }

    fn is_raised(&self, AlarmKey { thing, trigger, subject }: AlarmKey) -> Result<bool> {
        self.check_running()?;
        let view = self.storage.latest_view();
        Ok(things::is_trigger_raised(self.stores.spec(), &view, view.number(), U256::from(trigger), thing, subject)?)
    }

    fn apply_firings(&mut self, block: u64, logs: &[Log]) -> Result {
        let mut triggers = BTreeMap::new();
        for id in logs.iter().filter_map(|log| subject_of(log, &TRIGGER_EVENTS)).collect::<BTreeSet<_>>() {
            let id: u64 = U256::from_be_bytes(id.0).saturating_to();
            triggers.extend(self.alarm_trigger(id)?.map(|trigger| (id, trigger)));
        }

        for (id, trigger) in &triggers {
            let watchers = self.watchers.entry(trigger.thing).or_default();
            if trigger.has_ended {
                watchers.remove(id);
            } else {
                watchers.insert(*id);
            }
        }

        let firings = logs.iter().filter(|log| log.topics().first() == Some(&IThings::Triggered::SIGNATURE_HASH));
        for fired in firings.filter_map(|log| IThings::Triggered::decode_log_data(&log.data).ok()) {
            let firing = fired.firing;
            let id = fired.triggerId.saturating_to::<u64>();
            let Some(&AlarmTrigger { kind, contract, stream, .. }) = triggers.get(&id) else { continue };
            let key = AlarmKey { thing: firing.thing, trigger: id, subject: firing.subject };
            if firing.kind == FiringKind::Cleared {
                self.shared.catalog.write().clear(key);
            } else if firing.kind == FiringKind::Triggered {
                // A late firing reports an excursion in a backlog, which says nothing about the present.
                let is_late = firing.late;
                let time_ms = firing.timeMs;
                let is_open =
                    !is_late && if stream.is_some() { kind == AlarmKind::Silence } else { self.is_raised(key)? };
                let value = stream.is_none().then(|| to_float(firing.value, firing.exponent));
                if stream.is_none() {
                    self.name_if_retired(key.thing, block)?;
                }
                let mut catalog = self.shared.catalog.write();
                if !is_late {
                    catalog.clear(key);
                }
                catalog.raise(Alarm { key, kind, contract, stream, value, time_ms, block, is_late, is_open });
            }
        }

        // A trigger that has ended can no longer clear its alarms itself.
        triggers.retain(|_, trigger| trigger.has_ended);
        if !triggers.is_empty() {
            let mut catalog = self.shared.catalog.write();
            let ended: Vec<_> = catalog.alarms.open_keys().filter(|key| triggers.contains_key(&key.trigger)).collect();
            ended.into_iter().for_each(|key| catalog.clear(key));
        }
        Ok(())
    }

    /// Gives the catalog the name that a thing had at a block, if the thing has been retired since.
    fn name_if_retired(&self, thing: B256, block: u64) -> Result {
        let catalog = self.shared.catalog.read();
        let is_known = catalog.get(&thing).is_some() || catalog.retired(&thing).is_some();
        drop(catalog);
        let view = self.storage.latest_view();
        if !is_known && things::thing(self.stores.spec(), &view, view.number(), thing)?.is_none() {
            let registration = registration_at(self.stores.spec(), &self.storage, thing, block)?;
            self.shared.catalog.write().put_retired(thing, registration);
        }
        Ok(())
    }

    /// Clears those of a thing's alarms whose condition no longer holds.
    fn check_alarms(&self, thing: B256) -> Result {
        let open = self.shared.catalog.read().alarms.open_of_thing(thing);
        for key in open {
            if !self.is_raised(key)? {
                self.shared.catalog.write().clear(key);
            }
        }
        Ok(())
    }
}

fn logs_of(topics: Vec<Vec<B256>>) -> LogFilter {
    LogFilter { addresses: vec![THINGS_ADDRESS], topics }
}

/// Returns the thing or trigger that a log names, if it is one of these events.
fn subject_of(log: &Log, events: &[B256]) -> Option<B256> {
    match log.topics() {
        [event, subject, ..] if events.contains(event) => Some(*subject),
        _ => None,
    }
}
