//! [`Reporter`]: evaluates a private trigger on the stored batches in chain order, and prepares its reports.
//!
//! Each firing has a *position*: its block time, and its number within that second. The trigger's cursor on chain is
//! the position of the last report. After a restart, a node evaluates the recent batches again, and drops the firings
//! up to the cursor. It also *recalls* each device's messages before those batches, back to one that resets its state.
//! A pair's state depends on both histories, so a pair is evaluated again from its start. The node keeps nothing on
//! disk, where an erasure would have to reach it. If it cannot rule out that a firing repeats an earlier one, it
//! marks the firing as late. A resumption is a restart that leaves out the batches during the suspension.
use super::{partner::PublicPartner, slice::Slice};
use crate::{
    PrivateError, Result,
    chain::{Head, access, scope},
};
use alloy_primitives::B256;
use pervade_chainspec::Rules;
use pervade_contracts::{
    IPrivateStreams::reportFiringsCall,
    IThings::{Firing, FiringKind, TriggerKind},
    private::{BatchHeader, DAY_SECONDS},
};
use pervade_evm_ext::private::{Evaluator, PrivateMessage, PrivateTrigger};
use pervade_private_access::{Mappings, PrivateProgress, Replay};
use pervade_private_store::{DeviceQuery, Order, Position, Scope, Store, StoredMessage};
use pervade_readings::Readings;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::RangeInclusive,
};

/// The bits of a position that number the firings of one second.
const NUMBER_BITS: u32 = 24;
/// The seconds before the cursor that a restart evaluates again, in addition to the trigger's own durations. They
/// include a reading of a device that reports daily.
const MEMORY_SECONDS: u64 = 2 * DAY_SECONDS;
/// The number of tags that take as much memory as one state.
const TAGS_PER_STATE: usize = 4;
/// The seconds after which the cursor advances without a firing, which bounds the work of a restart.
const CHECKPOINT_SECONDS: u64 = DAY_SECONDS;
/// The number of unreported firings at which the evaluation waits.
const UNREPORTED_MAX: usize = 1_024;

/// The most messages that a restart recalls of one device.
const RECALLED_MESSAGES_MAX: usize = 16_384;
/// The fewest messages that it recalls. It doubles their number until they reset the state of all their subjects.
const RECALLED_MESSAGES_MIN: usize = 1_024;
/// The same for each device of a whole fleet.
const RECALLED_FLEET_MESSAGES_MIN: usize = 8;

/// The watched part of one stream.
struct Feed {
    scope: Scope,
    /// The first batch that has not been evaluated.
    next: u64,
    /// The batches that count for the trigger, but precede those that are evaluated again.
    earlier: Option<RangeInclusive<u64>>,
}

/// A valid message.
struct Decoded {
    device: B256,
    mapping: B256,
    model: B256,
    block_time: u64,
    readings: Readings,
    replay: Replay,
    /// The result of [`Evaluator::subjects`]. It is empty if the reporter has evaluated the trigger's whole history.
    subjects: BTreeMap<B256, bool>,
}

impl Decoded {
    fn message(&self) -> PrivateMessage<'_> {
        let Self { device, mapping, model, block_time, ref readings, .. } = *self;
        PrivateMessage { device, mapping, model, block_time, readings }
    }
}

/// The earlier messages of one device, which are read from the newest back. They restore its state before the
/// batches that a restart evaluates again.
struct Recall {
    query: DeviceQuery,
    /// The messages that have been read but not decoded.
    page: VecDeque<StoredMessage>,
    has_more: bool,
    /// The number of messages that have been read.
    count: usize,
    /// The valid ones, by batch, time and position.
    messages: BTreeMap<(u64, u64, Position), Decoded>,
    /// Whether they reset the state, by subject.
    are_reset: BTreeMap<B256, bool>,
}

/// The rest of a batch that is being evaluated.
struct OpenBatch {
    stream: B256,
    messages: VecDeque<StoredMessage>,
    /// The recall that must end before the first of them is evaluated.
    recall: Option<Recall>,
}

pub(super) struct Reporter {
    pub(super) trigger: PrivateTrigger,
    /// The last round in which it has evaluated anything.
    pub(super) last_round: u64,
    open: Option<OpenBatch>,
    evaluator: Evaluator,
    feeds: BTreeMap<B256, Feed>,
    partner: Option<PublicPartner>,
    /// The devices whose earlier messages have been evaluated, each with whether some were left out.
    recalled: BTreeMap<B256, bool>,
    /// Whether messages may have been erased between their first evaluation and the restart.
    has_erasures: bool,
    /// The number of tombstones that the feeds had at the start.
    tombstones: u64,
    /// The devices and subjects whose state is known although a part of their history is missing.
    known: BTreeSet<[B256; 2]>,
    /// The position of the latest firing.
    position: u64,
    /// The block time before which everything has been evaluated.
    horizon: u64,
    unreported: VecDeque<(u64, Firing)>,
}

fn evaluator(head: &mut Head<'_>, trigger: &PrivateTrigger, since: u64) -> Result<Evaluator> {
    let unknown = || PrivateError::Rejected(format!("trigger {} is not private", trigger.id));
    head.state.evaluator(trigger.id, since)?.ok_or_else(unknown)
}

/// Returns the number of a stream's first batch from a Unix second and a block on, even if it is still to come.
fn first_batch(head: &mut Head<'_>, stream: B256, time: u64, block: u64) -> Result<u64> {
    let mut first = 1_u64;
    let mut end = head.state.stream(stream)?.map_or(0, |it| it.batches) + 1;
    while first < end {
        let batch = head.batch(stream, first.midpoint(end))?;
        if batch.blockTime < time || batch.blockNumber < block { first = batch.number + 1 } else { end = batch.number }
    }
    Ok(first)
}

fn count_tombstones(store: &Store, feeds: &BTreeMap<B256, Feed>) -> u64 {
    feeds.keys().map(|stream| store.recorded_tombstones(*stream)).sum()
}

impl Reporter {
    pub(super) fn new(head: &mut Head<'_>, store: &Store, trigger: PrivateTrigger) -> Result<Self> {
        let PrivateTrigger { config, reporting, .. } = &trigger;
        let memory = match config.kind {
            TriggerKind::Colocated | TriggerKind::Encountered => u64::MAX,
            _ => 2 * config.duration + config.interval * u64::from(config.minReadings.max(1)) + MEMORY_SECONDS,
        };
        let reported = trigger.cursor >> NUMBER_BITS;
        let since = reported.saturating_sub(memory).max(trigger.created_at);

        let mut devices = BTreeMap::from([(config.thing, BTreeSet::from([reporting.device]))]);
        if !reporting.otherDevice.is_zero() {
            devices.entry(config.otherThing).or_default().insert(reporting.otherDevice);
        }
        let mut feeds = BTreeMap::new();
        let mut partner = None;
        for (stream, devices) in devices {
            if head.state.stream(stream)?.is_none() {
                partner = Some(PublicPartner::new(stream, devices.contains(&B256::ZERO), trigger.created_block));
                continue;
            }
            let first = first_batch(head, stream, trigger.created_at, trigger.created_block)?;
            let next = first_batch(head, stream, since, trigger.created_block)?;
            let has_old_state = config.kind != TriggerKind::Published;
            let earlier = (has_old_state && first < next).then(|| first..=next - 1);
            let is_whole = devices.contains(&B256::ZERO) || devices.contains(&stream);
            let scope = if is_whole { Scope::Whole } else { Scope::Devices(devices) };
            feeds.insert(stream, Feed { scope, next, earlier });
        }
        let evaluator = evaluator(head, &trigger, since)?;
        let tombstones = count_tombstones(store, &feeds);
        Ok(Self {
            has_erasures: trigger.cursor > 0 && tombstones > 0,
            tombstones,
            trigger,
            last_round: 0,
            open: None,
            evaluator,
            feeds,
            partner,
            recalled: BTreeMap::new(),
            known: BTreeSet::new(),
            position: 0,
            horizon: since,
            unreported: VecDeque::new(),
        })
    }

    /// Returns whether it must be replaced, because the trigger was resumed or its state may have erased positions.
    pub(super) fn is_outdated(&self, store: &Store, trigger: &PrivateTrigger) -> bool {
        self.trigger.active_since != trigger.active_since
            || (trigger.config.kind == TriggerKind::Colocated
                && count_tombstones(store, &self.feeds) != self.tombstones)
    }

    /// Returns whether it has paused within a batch, which it keeps in memory.
    pub(super) const fn is_within_batch(&self) -> bool {
        self.open.is_some()
    }

    /// Returns the number of states and firings in memory.
    pub(super) fn size(&self) -> usize {
        self.evaluator.states() + self.unreported.len() + (self.recalled.len() + 2 * self.known.len()) / TAGS_PER_STATE
    }

    /// Drops the states and the unreported firings, and tells the contract.
    pub(super) fn forget(&mut self, head: &mut Head<'_>) -> Result<()> {
        self.evaluator = evaluator(head, &self.trigger, self.horizon)?;
        self.recalled.clear();
        self.known.clear();
        self.feeds.values_mut().for_each(|feed| feed.earlier = None);
        self.open.iter_mut().for_each(|open| open.recall = None);
        let lost = std::mem::take(&mut self.unreported).len();
        self.push(self.horizon, Evaluator::skipped(u32::try_from(lost).unwrap_or(u32::MAX).max(1)));
        Ok(())
    }

    /// Evaluates the batches that are stored or given up. Returns whether it has paused with more of them left.
    /// After an error, the reporter must be replaced.
    pub(super) fn advance(
        &mut self,
        head: &mut Head<'_>,
        store: &Store,
        progress: &PrivateProgress,
        slice: &mut Slice,
    ) -> Result<bool> {
        self.unreported.retain(|(position, _)| *position > self.trigger.cursor);
        if let Some(partner) = &mut self.partner {
            partner.pruned_at.take_if(|time| *time < self.trigger.cursor >> NUMBER_BITS);
        }

        let mut mappings = Mappings::default();
        if let Some(open) = self.open.take() {
            // The owner's other triggers come before the next batch.
            return self.evaluate_batch(head, store, &mut mappings, open, slice).map(|()| true);
        }

        while self.unreported.len() < UNREPORTED_MAX {
            let next = self.next_batch(head)?;
            // Within a block, the public readings come first.
            if let Some(partner) = &mut self.partner
                && let Some(time) = partner.seek(head, next.as_ref().map_or(head.number, |it| it.1.blockNumber))?
            {
                if !slice.step() {
                    return Ok(true);
                }
                let logs = partner.take(head)?;
                self.advance_to(head, time)?;
                if let Some(partner) = &self.partner {
                    for firing in partner.evaluate(head, &mut mappings, &mut self.evaluator, &logs, time)? {
                        self.push_indirect(time, firing);
                    }
                    self.end_batch();
                }
                continue;
            }

            self.advance_to(head, next.as_ref().map_or(head.time, |(_, batch)| batch.blockTime))?;
            let complete = |stream| progress.streams.get(&stream).map_or(progress.block, |it| progress.block.min(*it));
            let Some((stream, batch)) = next.filter(|(stream, it)| it.blockNumber <= complete(*stream)) else { break };
            if !slice.step() {
                return Ok(true);
            }
            let open = OpenBatch { stream, messages: self.take(head, store, stream, &batch)?.into(), recall: None };
            self.evaluate_batch(head, store, &mut mappings, open, slice)?;
            if self.is_within_batch() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Moves the horizon to a block time, and checks the timers before it.
    fn advance_to(&mut self, head: &mut Head<'_>, horizon: u64) -> Result<()> {
        self.horizon = horizon;
        for (time, firing) in head.state.expire_timers(&mut self.evaluator, horizon)? {
            self.push_indirect(time, firing);
        }
        Ok(())
    }

    /// Evaluates the messages of a batch until the slice ends, and keeps the rest.
    fn evaluate_batch(
        &mut self,
        head: &mut Head<'_>,
        store: &Store,
        mappings: &mut Mappings,
        mut open: OpenBatch,
        slice: &mut Slice,
    ) -> Result<()> {
        while let Some(stored) = open.messages.front()
            && slice.step()
        {
            if let Some(recall) = open.recall.take() {
                open.recall = self.recall(head, store, mappings, open.stream, recall)?;
                continue;
            }

            if let Some(decoded) = self.decode(head, store, mappings, open.stream, stored)? {
                open.recall = self.start_recall(open.stream, &decoded);
                if open.recall.is_some() {
                    continue;
                }
                let is_in_doubt = self.lacks_history(decoded.device)
                    && decoded.subjects.keys().any(|subject| !self.known.contains(&[decoded.device, *subject]));
                let is_in_doubt = is_in_doubt || decoded.replay == Replay::Possible;
                let firings = head.state.evaluate(&mut self.evaluator, decoded.message())?;
                self.note_known(&decoded, &firings);
                for firing in firings {
                    let may_repeat = is_in_doubt && firing.kind == FiringKind::Triggered;
                    self.push(self.horizon, Firing { late: firing.late || may_repeat, ..firing });
                }
            }
            open.messages.pop_front();
        }

        self.open = (!open.messages.is_empty()).then_some(open);
        if self.open.is_none() {
            self.end_batch();
        }
        Ok(())
    }

    fn end_batch(&mut self) {
        for notice in self.evaluator.end_batch() {
            self.push(self.horizon, notice);
        }
    }

    /// Decodes a message, unless it is a forgery or a replay.
    fn decode(
        &self,
        head: &mut Head<'_>,
        store: &Store,
        mappings: &mut Mappings,
        stream: B256,
        stored: &StoredMessage,
    ) -> Result<Option<Decoded>> {
        let domain = head.spec.signing_domain();
        let Ok(readings) = mappings.read(&mut head.state, domain, stored)? else { return Ok(None) };
        let replay = mappings.replay::<PrivateError>(&mut head.state, domain, store, stream, stored, &readings)?;
        if replay == Replay::Certain || (readings.signed.is_none() && stored.key.is_some()) {
            return Ok(None);
        }
        let device = stored.position.device;
        let mapping = stored.message.mapping;
        let block_time = stored.block_time;
        let decoder = mappings.load(&mut head.state, mapping)?;
        let model = decoder.map(|decoder| self.evaluator.model_of(decoder)).unwrap_or_default();
        let mapping = decoder.map_or(mapping, |decoder| self.evaluator.mapping_of(mapping, decoder));
        let mut decoded = Decoded { device, mapping, model, block_time, readings, replay, subjects: BTreeMap::new() };
        if self.has_erasures || self.feeds.values().any(|feed| feed.earlier.is_some()) {
            decoded.subjects = head.state.subjects(&self.evaluator, decoded.message())?;
        }
        Ok(Some(decoded))
    }

    fn lacks_history(&self, device: B256) -> bool {
        self.has_erasures || self.recalled.get(&device) == Some(&true)
    }

    /// Notes the subjects whose state an evaluated message has made certain.
    fn note_known(&mut self, decoded: &Decoded, firings: &[Firing]) {
        if self.lacks_history(decoded.device) {
            let is_live = |firing: &Firing| firing.kind == FiringKind::Triggered && !firing.late;
            let has_fired = decoded.subjects.len() == 1 && firings.iter().any(is_live);
            let known = decoded.subjects.iter().filter(|(_, resets)| **resets || has_fired);
            self.known.extend(known.map(|(subject, _)| [decoded.device, *subject]));
        }
    }

    fn next_batch(&self, head: &mut Head<'_>) -> Result<Option<(B256, BatchHeader)>> {
        let mut found = Vec::new();
        for (stream, feed) in &self.feeds {
            found.extend(head.state.batch(*stream, feed.next)?.map(|batch| (*stream, batch)));
        }
        Ok(found.into_iter().min_by_key(|(_, batch)| batch.blockNumber))
    }

    /// Moves past a batch, and returns its messages. A batch that the node lacks or may not read counts as skipped.
    fn take(
        &mut self,
        head: &mut Head<'_>,
        store: &Store,
        id: B256,
        batch: &BatchHeader,
    ) -> Result<Vec<StoredMessage>> {
        let (Some(feed), Some(stream)) = (self.feeds.get_mut(&id), head.state.stream(id)?) else {
            return Ok(Vec::new());
        };
        feed.next += 1;
        if self.evaluator.was_suspended(batch.blockTime) {
            return Ok(Vec::new());
        }

        let member = self.trigger.reporting.reporter;
        let is_watched =
            |tag: &B256| tag.is_zero() || matches!(&feed.scope, Scope::Devices(tags) if tags.contains(tag));
        let readers = Vec::from_iter(head.readers(id)?.iter().filter(|it| is_watched(&it.device)).copied());
        let is_readable = match (scope(&stream, &readers, member, batch), &feed.scope) {
            (Some(Scope::Devices(granted)), Scope::Devices(watched)) => watched.is_subset(&granted),
            (granted, _) => matches!(granted, Some(Scope::Whole)),
        };
        if !is_readable
            || store.missing(id, batch.number, &feed.scope, &access(&stream, &readers, &[member]))?.is_some()
        {
            self.push(batch.blockTime, Evaluator::skipped(batch.count.max(1)));
            return Ok(Vec::new());
        }

        let mut messages = Vec::new();
        match &feed.scope {
            Scope::Whole => messages = store.batch(id, batch.number)?.unwrap_or_default(),
            Scope::Devices(devices) => {
                for device in devices {
                    let mut query = DeviceQuery { batches: batch.number..=batch.number, ..DeviceQuery::new(*device) };
                    loop {
                        let page = store.device_messages(id, &query)?;
                        query.after = page.messages.last().filter(|_| page.has_more).map(StoredMessage::cursor);
                        messages.extend(page.messages);
                        if query.after.is_none() {
                            break;
                        }
                    }
                }
            }
        }

        // A batch is sorted by device, but a pair needs the order of arrival.
        messages.sort_by_key(|it| (it.message.time_ms, it.position));
        Ok(messages)
    }

    /// Adds a firing that no private message has caused. After an erasure, a pair's first one may repeat a meeting.
    fn push_indirect(&mut self, time: u64, firing: Firing) {
        let may_repeat = self.has_erasures
            && firing.kind == FiringKind::Triggered
            && matches!(self.trigger.config.kind, TriggerKind::Colocated | TriggerKind::Encountered)
            && self.known.insert([firing.thing, firing.subject]);
        self.push(time, Firing { late: firing.late || may_repeat, ..firing });
    }

    fn push(&mut self, time: u64, firing: Firing) {
        self.position = self.position.max(time << NUMBER_BITS) + 1;
        if self.position > self.trigger.cursor {
            self.unreported.push_back((self.position, firing));
        }
    }

    /// Returns the next report, if one is due. `now` is the earliest time of the next block.
    pub(super) fn report(&self, head: &Head<'_>, now: u64) -> Option<reportFiringsCall> {
        let pruned_at = self.partner.as_ref().and_then(|partner| partner.pruned_at);
        let most = Rules::LATEST.limits.private_items_max - usize::from(pruned_at.is_some());
        let (positions, mut firings): (Vec<_>, Vec<_>) = self.unreported.iter().take(most).cloned().unzip();
        let from = self.trigger.cursor;
        let is_stale = self.horizon > (from >> NUMBER_BITS).max(self.trigger.active_since) + CHECKPOINT_SECONDS;
        // Only a later block shows that no message has come in time, and an idle chain makes none.
        let needs_block = self.horizon == head.time && self.evaluator.next_timer().is_some_and(|time| time < now);
        let owes_notice = |time| pruned_at.is_some_and(|pruned_at| pruned_at < time);
        let idle =
            (is_stale || needs_block || owes_notice(self.horizon)).then_some(from.max(self.horizon << NUMBER_BITS));
        let to = positions.last().copied().or(idle)?;
        firings.extend(owes_notice(to >> NUMBER_BITS).then(|| Evaluator::skipped(1)));
        Some(reportFiringsCall { triggerId: self.trigger.id, from, to, firings })
    }

    /// Returns a recall if the state of a message's device has yet to be restored.
    fn start_recall(&self, stream: B256, Decoded { device, subjects, .. }: &Decoded) -> Option<Recall> {
        let is_needed = !subjects.is_empty() && !self.recalled.contains_key(device);
        let batches = self.feeds.get(&stream)?.earlier.clone().filter(|_| is_needed)?;
        let query = DeviceQuery { batches, order: Order::NewestFirst, ..DeviceQuery::new(*device) };
        let (page, messages, are_reset) = Default::default();
        Some(Recall { query, page, has_more: true, count: 0, messages, are_reset })
    }

    /// Takes one step of a recall, and returns it unless it has restored the device's state. The firings of its messages
    /// were reported before the restart.
    fn recall(
        &mut self,
        head: &mut Head<'_>,
        store: &Store,
        mappings: &mut Mappings,
        stream: B256,
        mut recall: Recall,
    ) -> Result<Option<Recall>> {
        let Recall { query, page, has_more, count, messages, are_reset } = &mut recall;
        if let Some(stored) = page.pop_front() {
            if let Some(decoded) = self.decode(head, store, mappings, stream, &stored)? {
                decoded.subjects.iter().for_each(|(subject, resets)| *are_reset.entry(*subject).or_default() |= resets);
                messages.insert((stored.position.batch, stored.message.time_ms, stored.position), decoded);
            }
            return Ok(Some(recall));
        }

        let is_enough = !are_reset.is_empty() && are_reset.values().all(|is_reset| *is_reset);
        if !is_enough && *has_more && *count < RECALLED_MESSAGES_MAX {
            let is_fleet = self.trigger.reporting.device.is_zero();
            let fewest = if is_fleet { RECALLED_FLEET_MESSAGES_MIN } else { RECALLED_MESSAGES_MIN };
            query.limit = fewest.max(*count).min(RECALLED_MESSAGES_MAX - *count);
            let next = store.device_messages(stream, query)?;
            query.after = next.messages.last().map(StoredMessage::cursor);
            *has_more = next.has_more;
            *count += next.messages.len();
            *page = next.messages.into();
            if !page.is_empty() {
                return Ok(Some(recall));
            }
        }

        self.recalled.insert(query.device, *has_more);
        for decoded in messages.values() {
            let firings = head.state.recall(&mut self.evaluator, decoded.message())?;
            self.note_known(decoded, &firings);
        }
        // The messages that were left out may have an excursion, which a late reading can still split.
        for subject in are_reset.keys().filter(|_| *has_more) {
            head.state.assume_held(&mut self.evaluator, query.device, *subject)?;
        }
        head.state.expire_timers(&mut self.evaluator, self.horizon)?;
        Ok(None)
    }
}
