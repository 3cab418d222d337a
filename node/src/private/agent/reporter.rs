//! [`Reporter`]: evaluates a private trigger on the stored batches in chain order, and prepares its reports.
//!
//! Each firing has a *position*: its block time, and its number within that second. The trigger's cursor on chain is
//! the position of the last report. After a restart, a node evaluates the recent batches again, and drops the firings
//! up to the cursor. It also *recalls* each device's last messages before those batches, however old they are. It keeps
//! nothing on disk, where an erasure would have to reach it.
use crate::private::{
    PrivateError, Result,
    chain::{Head, access, scope},
};
use alloy_primitives::B256;
use pervade_chainspec::Rules;
use pervade_contracts::{
    IPrivateStreams::reportFiringsCall,
    IThings::{Firing, TriggerKind},
    private::{BatchHeader, DAY_SECONDS},
};
use pervade_evm_ext::private::{Decoder, Evaluator, PrivateMessage, PrivateTrigger};
use pervade_private_streams::{DeviceQuery, Order, Scope, Store, StoredMessage};
use pervade_rpc::{Mappings, PrivateProgress};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::RangeInclusive,
};

/// The bits of a position that number the firings of one second.
const NUMBER_BITS: u32 = 24;
/// The seconds before the cursor that a restart evaluates again, in addition to the trigger's own durations. They
/// include a reading of a device that reports daily.
const MEMORY_SECONDS: u64 = 2 * DAY_SECONDS;
/// The number of messages that a restart recalls of a device that the trigger names.
const RECALLED_MESSAGES_MAX: usize = 1_024;
/// The same for each device of a whole fleet, in addition to the trigger's `minReadings`.
const RECALLED_FLEET_MESSAGES: usize = 8;
/// The number of tags that take as much memory as one state.
const TAGS_PER_STATE: usize = 4;
/// The seconds after which the cursor advances without a firing, which bounds the work of a restart.
const CHECKPOINT_SECONDS: u64 = DAY_SECONDS;
/// The batches and messages after which a round pauses, so that a backlog delays no other work.
const ROUND_STEPS_MAX: usize = 16_384;
/// The number of unreported firings at which the evaluation waits.
const UNREPORTED_MAX: usize = 1_024;

/// The watched part of one stream.
struct Feed {
    scope: Scope,
    /// The first batch that has not been evaluated.
    next: u64,
    /// The batches that count for the trigger, but precede those that are evaluated again.
    earlier: Option<RangeInclusive<u64>>,
}

pub(super) struct Reporter {
    pub(super) trigger: PrivateTrigger,
    evaluator: Evaluator,
    feeds: BTreeMap<B256, Feed>,
    /// The devices whose earlier messages have been evaluated.
    recalled: BTreeSet<B256>,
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
    let (mut first, mut end) = (1_u64, head.state.stream(stream)?.map_or(0, |it| it.batches) + 1);
    while first < end {
        let batch = head.batch(stream, first.midpoint(end))?;
        if batch.blockTime < time || batch.blockNumber < block { first = batch.number + 1 } else { end = batch.number }
    }
    Ok(first)
}

impl Reporter {
    pub(super) fn new(head: &mut Head<'_>, trigger: PrivateTrigger) -> Result<Self> {
        let PrivateTrigger { config, reporting, .. } = &trigger;
        let memory = match config.kind {
            TriggerKind::Exposure => config.endTime - config.startTime + MEMORY_SECONDS,
            _ => 2 * config.duration + config.interval * u64::from(config.minReadings.max(1)) + MEMORY_SECONDS,
        };
        // Late readings can still complete an exposure after its end.
        let reported = trigger.cursor >> NUMBER_BITS;
        let reported = if config.kind == TriggerKind::Exposure { reported.min(config.endTime) } else { reported };
        let since = reported.saturating_sub(memory).max(trigger.active_since);

        let mut devices = BTreeMap::from([(config.thing, BTreeSet::from([reporting.device]))]);
        if !reporting.otherDevice.is_zero() {
            devices.entry(config.otherThing).or_default().insert(reporting.otherDevice);
        }
        let mut feeds = BTreeMap::new();
        for (stream, devices) in devices {
            let first = first_batch(head, stream, trigger.active_since, trigger.created_block)?;
            let next = first_batch(head, stream, since, trigger.created_block)?;
            let has_old_state = !matches!(config.kind, TriggerKind::Published | TriggerKind::Exposure);
            let earlier = (has_old_state && first < next).then(|| first..=next - 1);
            let is_whole = devices.contains(&B256::ZERO) || devices.contains(&stream);
            let scope = if is_whole { Scope::Whole } else { Scope::Devices(devices) };
            feeds.insert(stream, Feed { scope, next, earlier });
        }
        let evaluator = evaluator(head, &trigger, since)?;
        Ok(Self {
            trigger,
            evaluator,
            feeds,
            recalled: BTreeSet::new(),
            position: 0,
            horizon: since,
            unreported: VecDeque::new(),
        })
    }

    /// Returns the number of states and firings in memory.
    pub(super) fn size(&self) -> usize {
        self.evaluator.states() + self.unreported.len() + self.recalled.len() / TAGS_PER_STATE
    }

    /// Drops the states and the unreported firings, and tells the contract.
    pub(super) fn forget(&mut self, head: &mut Head<'_>) -> Result<()> {
        self.evaluator = evaluator(head, &self.trigger, self.horizon)?;
        self.recalled.clear();
        self.feeds.values_mut().for_each(|feed| feed.earlier = None);
        let lost = std::mem::take(&mut self.unreported).len();
        self.push(self.horizon, Evaluator::skipped(u32::try_from(lost).unwrap_or(u32::MAX).max(1)));
        Ok(())
    }

    /// Evaluates the batches that are stored or given up. Returns whether it has paused with more of them left.
    /// After an error, the reporter must be replaced.
    pub(super) fn advance(&mut self, head: &mut Head<'_>, store: &Store, progress: &PrivateProgress) -> Result<bool> {
        self.unreported.retain(|(position, _)| *position > self.trigger.cursor);
        let (mut steps, mut mappings) = (0, Mappings::default());
        while self.unreported.len() < UNREPORTED_MAX {
            let next = self.next_batch(head)?;
            self.horizon = next.as_ref().map_or(head.time, |(_, batch)| batch.blockTime);
            for (time, firing) in head.state.expire_timers(&mut self.evaluator, self.horizon)? {
                self.push(time, firing);
            }
            let complete = |stream| progress.streams.get(&stream).map_or(progress.block, |it| progress.block.min(*it));
            let Some((stream, batch)) = next.filter(|(stream, it)| it.blockNumber <= complete(*stream)) else { break };
            if steps >= ROUND_STEPS_MAX {
                return Ok(true);
            }
            steps += 1;
            for stored in self.take(head, store, stream, &batch)? {
                steps += 1 + self.recall(head, store, &mut mappings, (stream, stored.position.device))?;
                for firing in self.evaluate(head, store, &mut mappings, stream, &stored)? {
                    self.push(batch.blockTime, firing);
                }
            }
        }
        Ok(false)
    }

    /// Returns the firings of a message. Forgeries and replays have none.
    fn evaluate(
        &mut self,
        head: &mut Head<'_>,
        store: &Store,
        mappings: &mut Mappings,
        stream: B256,
        stored: &StoredMessage,
    ) -> Result<Vec<Firing>> {
        let domain = head.spec.signing_domain();
        let Ok(readings) = mappings.read(&mut head.state, domain, stored)? else { return Ok(Vec::new()) };
        let is_new = match readings.signed {
            Some(id) => !mappings.is_replay::<PrivateError>(&mut head.state, domain, store, stream, stored, id)?,
            None => stored.key.is_none(),
        };
        if !is_new {
            return Ok(Vec::new());
        }
        let (device, mapping) = (stored.position.device, stored.message.mapping);
        let model = mappings.load(&mut head.state, mapping)?.map(Decoder::model).unwrap_or_default();
        let message = PrivateMessage { device, mapping, model, block_time: stored.block_time, readings: &readings };
        Ok(head.state.evaluate(&mut self.evaluator, message)?)
    }

    /// Restores the state of a stream's device and of its partner, unless that has been done. Returns the number of
    /// messages that it took. Their firings were reported before the restart.
    fn recall(
        &mut self,
        head: &mut Head<'_>,
        store: &Store,
        mappings: &mut Mappings,
        sender: (B256, B256),
    ) -> Result<usize> {
        let PrivateTrigger { config, reporting, .. } = &self.trigger;
        let of_fleet = RECALLED_FLEET_MESSAGES.saturating_add(config.minReadings as usize).min(RECALLED_MESSAGES_MAX);
        let mut messages = Vec::new();
        for ((stream, device), limit) in [
            ((config.thing, reporting.device), RECALLED_MESSAGES_MAX),
            ((config.otherThing, reporting.otherDevice), RECALLED_MESSAGES_MAX),
            (sender, of_fleet),
        ] {
            if let Some(batches) = self.feeds.get(&stream).and_then(|feed| feed.earlier.clone())
                && !device.is_zero()
                && self.recalled.insert(device)
            {
                let query = DeviceQuery { batches, order: Order::NewestFirst, limit, ..DeviceQuery::new(device) };
                messages.extend(store.device_messages(stream, &query)?.messages.into_iter().map(|it| (stream, it)));
            }
        }
        messages
            .sort_by_key(|(stream, it)| (it.block_number, *stream, it.position.batch, it.message.time_ms, it.position));
        for (stream, stored) in &messages {
            self.evaluate(head, store, mappings, *stream, stored)?;
        }
        if !messages.is_empty() {
            head.state.expire_timers(&mut self.evaluator, self.horizon)?;
        }
        Ok(messages.len())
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
        let member = self.trigger.reporting.reporter;
        let readers = if member == stream.member { Vec::new() } else { head.state.readers(id)? };
        let is_readable = match (scope(&stream, &readers, member, batch), &feed.scope) {
            (Some(Scope::Devices(granted)), Scope::Devices(watched)) => watched.is_subset(&granted),
            (granted, _) => matches!(granted, Some(Scope::Whole)),
        };
        if !is_readable
            || store.missing(id, batch.number, &feed.scope, &access(&stream, &readers, &[member]))?.is_some()
        {
            self.push(batch.blockTime, Evaluator::skipped(batch.count));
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

    fn push(&mut self, time: u64, firing: Firing) {
        self.position = self.position.max(time << NUMBER_BITS) + 1;
        self.unreported.extend((self.position > self.trigger.cursor).then_some((self.position, firing)));
    }

    /// Returns the next report, if one is due. `now` is the earliest time of the next block.
    pub(super) fn report(&self, head: &Head<'_>, now: u64) -> Option<reportFiringsCall> {
        let (positions, firings): (Vec<_>, Vec<_>) =
            self.unreported.iter().take(Rules::LATEST.limits.private_items_max).cloned().unzip();
        let from = self.trigger.cursor;
        let is_stale = self.horizon > (from >> NUMBER_BITS).max(self.trigger.active_since) + CHECKPOINT_SECONDS;
        // Only a later block shows that no message has come in time, and an idle chain makes none.
        let needs_block = self.horizon == head.time && self.evaluator.next_timer().is_some_and(|time| time < now);
        let idle = (is_stale || needs_block).then_some(from.max(self.horizon << NUMBER_BITS));
        Some(reportFiringsCall { triggerId: self.trigger.id, from, to: positions.last().copied().or(idle)?, firings })
    }
}
