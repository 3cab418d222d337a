//! [`Judge`]: works out the facts of a private trigger off chain, with the code that `disclose` uses.
//!
//! Consecutive marks on the same side form a *run*. The chain shows every change of side once it has one mark of each
//! run. Both parties endorse the first one, so they agree without talking to each other. For `Published` and
//! `Exposure` triggers, each mark is a run of its own.
use super::{
    Claim, PrivateTrigger,
    agreement::Agreement,
    marks::{Direction, MarkKey, MarkSet},
};
use crate::{
    Frame,
    things::{
        IThings::TriggerKind,
        Result,
        private::Decoder,
        triggers::{
            kinds::{Reading, Side, Track},
            to_ms,
        },
        uptime::after_pause,
    },
};
use pervade_contracts::private::{BatchHeader, Mark, MessageRef};
use pervade_readings::DeviceKey;
use std::collections::{BTreeMap, BTreeSet};

/// The place of the reading or commitment that shows a fact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    /// The number of the batch.
    pub batch: u64,
    /// The position of the message among those of the device in the batch. It is zero for a `Silence` trigger.
    pub index: usize,
    /// The time of the reading or commitment in Unix milliseconds.
    pub time_ms: u64,
}

/// A fact that is not established.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unproven {
    /// The fact.
    pub mark: Mark,
    /// What proves it, or `None` if no message can.
    pub source: Option<Source>,
}

/// Consecutive marks on the same side, with the source of the first.
struct Run {
    first: MarkKey,
    last: MarkKey,
    source: Option<Source>,
}

impl Run {
    /// Returns whether one of the run's marks is established.
    fn is_established(&self, frame: &mut Frame<'_>, agreement: &Agreement) -> Result<bool> {
        let marks = MarkSet::of(&agreement.record);
        let is_own = |mark: MarkKey| mark <= self.last && mark.is_beyond() == self.first.is_beyond();
        Ok(marks.contains(frame, self.first)?
            || marks.neighbor(frame, self.first, Direction::Later)?.is_some_and(is_own))
    }
}

/// The facts of one trigger in the batches seen so far. They may be added in any order, and more than once.
#[derive(Debug, Clone)]
pub struct Judge {
    trigger: PrivateTrigger,
    /// The marks of readings or, for a `Silence` trigger, of commitments.
    marks: BTreeMap<MarkKey, Source>,
    /// The times and sides of the readings of a `Sustained` trigger, which has no marks of single readings.
    sides: BTreeSet<(u64, Side)>,
    /// The marks that [`to_endorse`] has found in the state, so that a long history is read only once.
    established: BTreeSet<MarkKey>,
}

impl Judge {
    /// Creates a judge that has seen nothing.
    pub const fn new(trigger: PrivateTrigger) -> Self {
        Self { trigger, marks: BTreeMap::new(), sides: BTreeSet::new(), established: BTreeSet::new() }
    }

    /// Returns the trigger as it was passed to [`Self::new`].
    pub const fn trigger(&self) -> &PrivateTrigger {
        &self.trigger
    }

    /// Adds a batch that has messages of the device. This only affects a `Silence` trigger.
    pub fn add_batch(&mut self, batch: &BatchHeader) {
        let (trigger, time_ms) = (&self.trigger, to_ms(batch.blockTime));
        if trigger.config.kind == TriggerKind::Silence && trigger.counts(batch) && trigger.includes(time_ms) {
            let source = Source { batch: batch.number, index: 0, time_ms };
            self.marks.entry(MarkKey::new(time_ms, false)).or_insert(source);
        }
    }

    /// Adds message `index` of the device in a batch. `decoder` must be that of the trigger's mapping, and `key` the one
    /// that the device's tag binds.
    pub fn add_message(
        &mut self,
        batch: &BatchHeader,
        index: usize,
        message: MessageRef<'_>,
        decoder: &Decoder,
        key: Option<&DeviceKey>,
    ) {
        let PrivateTrigger { config, terms, .. } = &self.trigger;
        if config.kind == TriggerKind::Silence || message.mapping != config.mappingId || !self.trigger.counts(batch) {
            return;
        }
        let Some(readings) = decoder.readings(terms.device, key, message).ok().filter(|it| self.trigger.trusts(it))
        else {
            return;
        };
        for reading in self.trigger.readings(&readings) {
            let source = Source { batch: batch.number, index, time_ms: reading.time_ms };
            if config.kind == TriggerKind::Sustained {
                self.sides.insert((reading.time_ms, Side::of_value(config, &reading)));
            } else if let Some(mark) = self.trigger.mark(&reading) {
                self.marks.entry(mark).or_insert(source);
            }
        }
    }

    /// Returns a mark for each reading of a `Sustained` trigger, which is beyond from a firing until it is armed again.
    fn sustained(&self) -> impl Iterator<Item = MarkKey> {
        let mut track = Track::default();
        self.sides.iter().map(move |&(time_ms, side)| {
            track.step(&self.trigger.config, &Reading::of_message(self.trigger.subject(), time_ms), side);
            MarkKey::new(time_ms, track.has_fired())
        })
    }

    /// Returns a batch that refutes a claim, if the judge has seen one.
    pub fn refutation(&self, claim: &Claim) -> Option<u64> {
        let window = claim.window(&self.trigger);
        let (_, source) = self.marks.range(MarkKey::new(to_ms(*window.start()), false)..).next()?;
        (source.time_ms <= to_ms(*window.end())).then_some(source.batch)
    }

    /// Returns the runs from the first one beyond the limit. Silences and commitments count before `complete_before`.
    fn runs(&self, frame: &mut Frame<'_>, complete_before: u64) -> Result<Vec<Run>> {
        if matches!(self.trigger.config.kind, TriggerKind::Published | TriggerKind::Exposure) {
            return Ok(self
                .marks
                .iter()
                .map(|(&mark, &source)| Run { first: mark, last: mark, source: Some(source) })
                .collect());
        }
        let mut runs = Vec::<Run>::new();
        let mut add = |mark: MarkKey, source: Option<Source>| match runs.last_mut() {
            Some(run) if run.last.is_beyond() == mark.is_beyond() => run.last = mark,
            None if !mark.is_beyond() => {}
            _ => runs.push(Run { first: mark, last: mark, source }),
        };
        if self.trigger.config.kind != TriggerKind::Silence {
            self.marks.iter().for_each(|(mark, source)| add(*mark, Some(*source)));
            self.sustained().for_each(|mark| add(mark, None));
            return Ok(runs);
        }
        let period = self.trigger.period();
        let (mut previous, end) = (period.start, period.end.min(complete_before));
        let commitments = self.marks.iter().map(|(mark, source)| (mark.time_ms() / 1_000, Some(*source)));
        for (time, source) in commitments.take_while(|(time, _)| *time < end).chain([(end, None)]) {
            let due = previous.saturating_add(self.trigger.config.duration);
            let silent_from = if due < time { after_pause(frame, due)? } else { due };
            if silent_from < time {
                add(MarkKey::new(to_ms(silent_from), true), None);
                add(MarkKey::new(to_ms(time.saturating_sub(1)), true), None);
            }
            if source.is_some() {
                add(MarkKey::new(to_ms(time), false), source);
            }
            previous = time;
        }
        Ok(runs)
    }
}

/// Returns the marks for a member's next call of `endorse`. They are empty unless it is a party to an open trigger.
///
/// The judge must have seen every batch with a block time before `complete_before`. Only silence depends on that.
///
/// # Errors
/// Returns an error if the trigger does not exist or the state cannot be read.
pub fn to_endorse(frame: &mut Frame<'_>, judge: &mut Judge, member: u32, complete_before: u64) -> Result<Vec<Mark>> {
    let (agreement, mut next) = (Agreement::load(frame, judge.trigger.id)?, Vec::new());
    if !agreement.trigger.is_open || agreement.trigger.other_party(member).is_none() {
        return Ok(next);
    }
    let maximum = frame.rules().limits.private_items_max;
    for run in judge.runs(frame, complete_before)? {
        if next.len() == maximum || judge.established.contains(&run.first) {
            continue;
        }
        if MarkSet::of(&agreement.record).contains(frame, run.first)? {
            judge.established.insert(run.first);
        } else if !agreement.has_endorsed(frame, member, run.first)? && !run.is_established(frame, &agreement)? {
            next.push(run.first.mark());
        }
    }
    Ok(next)
}

/// Returns the fewest facts, oldest first, that the chain lacks to reach the judge's outcome. See [`to_endorse`].
///
/// It returns no more facts than an `Exposure` trigger can have slots.
///
/// # Errors
/// Returns an error if the trigger does not exist or the state cannot be read.
pub fn unproven(frame: &mut Frame<'_>, judge: &Judge, complete_before: u64) -> Result<Vec<Unproven>> {
    let agreement = Agreement::load(frame, judge.trigger.id)?;
    let (mut runs, mut facts) = (judge.runs(frame, complete_before)?, Vec::new());
    // The return from the last excursion causes no firing of a threshold, so it is not worth a disclosure.
    runs.pop_if(|run| judge.trigger.config.kind == TriggerKind::Threshold && !run.first.is_beyond());
    let config = &judge.trigger.config;
    if config.kind == TriggerKind::Exposure {
        runs.retain(|run| run.first.is_beyond());
        let needed = usize::try_from(config.duration.div_ceil(config.interval)).ok().filter(|slots| *slots > 0);
        runs.truncate(needed.unwrap_or(usize::MAX));
    }
    // The owner chooses the number of runs, and a query can only read so much state.
    let maximum = frame.rules().limits.exposure_slots_max;
    for run in runs {
        if (facts.len() as u64) < maximum && !run.is_established(frame, &agreement)? {
            facts.push(Unproven { mark: run.first.mark(), source: run.source });
        }
    }
    Ok(facts)
}
