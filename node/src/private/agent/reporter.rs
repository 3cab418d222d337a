//! [`Reporter`]: evaluates a private trigger on the stored batches in chain order, and prepares its reports.
//!
//! Each firing has a *position*: its block time, and its number within that second. The trigger's cursor on chain is
//! the position of the last report. After a restart, a node evaluates the recent batches again, and drops the firings
//! up to the cursor. It keeps nothing on disk, where an erasure would have to reach it.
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
use pervade_private_streams::{DeviceQuery, Scope, Store, StoredMessage};
use pervade_rpc::{Mappings, PrivateProgress};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The bits of a position that number the firings of one second.
const NUMBER_BITS: u32 = 24;
/// The seconds before the cursor that a restart evaluates again, in addition to the trigger's own durations. They
/// include a reading of a device that reports daily.
const MEMORY_SECONDS: u64 = 2 * DAY_SECONDS;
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
}

pub(super) struct Reporter {
    pub(super) trigger: PrivateTrigger,
    evaluator: Evaluator,
    feeds: BTreeMap<B256, Feed>,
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
            let (mut next, mut end) = (1_u64, head.state.stream(stream)?.map_or(0, |it| it.batches) + 1);
            while next < end {
                let batch = head.batch(stream, next.midpoint(end))?;
                let is_early = batch.blockTime < since || batch.blockNumber < trigger.created_block;
                if is_early { next = batch.number + 1 } else { end = batch.number }
            }
            let is_whole = devices.contains(&B256::ZERO) || devices.contains(&stream);
            feeds.insert(stream, Feed { scope: if is_whole { Scope::Whole } else { Scope::Devices(devices) }, next });
        }
        let evaluator = evaluator(head, &trigger, since)?;
        Ok(Self { trigger, evaluator, feeds, position: 0, horizon: since, unreported: VecDeque::new() })
    }

    /// Returns the number of states and firings in memory.
    pub(super) fn size(&self) -> usize {
        self.evaluator.states() + self.unreported.len()
    }

    /// Drops the states and the unreported firings, and tells the contract.
    pub(super) fn forget(&mut self, head: &mut Head<'_>) -> Result<()> {
        self.evaluator = evaluator(head, &self.trigger, self.horizon)?;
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
                steps += 1;
                let domain = head.spec.signing_domain();
                let Ok(readings) = mappings.read(&mut head.state, domain, &stored)? else { continue };
                let is_new = match readings.signed {
                    Some(id) => {
                        !mappings.is_replay::<PrivateError>(&mut head.state, domain, store, stream, &stored, id)?
                    }
                    None => stored.key.is_none(),
                };
                if !is_new {
                    continue;
                }
                let (device, mapping) = (stored.position.device, stored.message.mapping);
                let model = mappings.load(&mut head.state, mapping)?.map(Decoder::model).unwrap_or_default();
                let message =
                    PrivateMessage { device, mapping, model, block_time: batch.blockTime, readings: &readings };
                for firing in head.state.evaluate(&mut self.evaluator, message)? {
                    self.push(batch.blockTime, firing);
                }
            }
        }
        Ok(false)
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
