//! The state of `Sustained` triggers, which joins the runs of a backlog to the live runs on both sides of the outage.
use super::{Reading, Side, is_within_gap};
use crate::{
    slots::Field,
    things::{
        IThings::Trigger,
        triggers::{pack, to_ms},
    },
};
use alloy_primitives::U256;

// All three words share one layout.
const TIMES_MS: [Field; 4] = [Field::new(0, 50), Field::new(50, 50), Field::new(100, 50), Field::new(150, 50)];
const COUNTS: [Field; 2] = [Field::new(200, 16), Field::new(216, 16)];
const FLAGS: [Field; 2] = [Field::new(232, 1), Field::new(233, 1)];

fn decode(word: U256) -> ([u64; 4], [u16; 2], [bool; 2]) {
    let counts = COUNTS.map(|field| field.get(word).saturating_to());
    (TIMES_MS.map(|field| field.get_u64(word)), counts, FLAGS.map(|field| field.is_set(word)))
}

fn encode(times_ms: [u64; 4], counts: [u16; 2], flags: [bool; 2]) -> U256 {
    pack([
        (TIMES_MS[0], times_ms[0]),
        (TIMES_MS[1], times_ms[1]),
        (TIMES_MS[2], times_ms[2]),
        (TIMES_MS[3], times_ms[3]),
        (COUNTS[0], counts[0].into()),
        (COUNTS[1], counts[1].into()),
        (FLAGS[0], flags[0].into()),
        (FLAGS[1], flags[1].into()),
    ])
}

/// Consecutive readings beyond the limit. An empty run has the time of the reading that was not beyond it.
#[derive(Debug, Clone, Copy, Default)]
struct Run {
    count: u16,
    first_ms: u64,
    last_ms: u64,
}

impl Run {
    const fn new(count: u16, first_ms: u64, last_ms: u64) -> Self {
        Self { count, first_ms, last_ms }
    }

    fn next(self, config: &Trigger, reading: &Reading, side: Side) -> Self {
        let time_ms = reading.time_ms;
        if side != Side::Beyond || self.count == 0 || !is_within_gap(self.last_ms, time_ms, config.interval) {
            return Self::new((side == Side::Beyond).into(), time_ms, time_ms);
        }
        let is_duplicate = reading.has_own_time && time_ms == self.last_ms;
        Self::new(self.count.saturating_add((!is_duplicate).into()), self.first_ms, time_ms)
    }

    fn in_time_order(self) -> Self {
        Self::new(self.count, self.first_ms.min(self.last_ms), self.first_ms.max(self.last_ms))
    }

    /// Returns both runs as one, unless one is empty, they overlap or they are too far apart.
    fn join(self, later: Self, config: &Trigger) -> Option<Self> {
        let is_close = self.last_ms < later.first_ms && is_within_gap(self.last_ms, later.first_ms, config.interval);
        (self.count > 0 && later.count > 0 && is_close).then_some(Self::new(
            self.count.saturating_add(later.count),
            self.first_ms,
            later.last_ms,
        ))
    }

    /// Updates `has_fired` for a reading that has resulted in this run, and returns whether the reading fires.
    fn fires(self, config: &Trigger, side: Side, has_fired: &mut bool) -> bool {
        let is_complete = (config.minReadings != 0 && u32::from(self.count) >= config.minReadings)
            || (config.duration != 0 && self.first_ms.abs_diff(self.last_ms) >= to_ms(config.duration));
        let fires = is_complete && !*has_fired;
        *has_fired = fires || (*has_fired && side != Side::Back);
        fires
    }
}

/// The live state of one subject.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LiveRun {
    /// The current run, which ends at the watermark.
    run: Run,
    has_fired: bool,
    /// The run at the previous watermark, which a backlog may continue.
    before: Run,
    /// Whether the trigger had fired at the previous watermark.
    had_fired: bool,
}

impl LiveRun {
    pub(crate) fn from_word(word: U256) -> Self {
        let (times, counts, [has_fired, had_fired]) = decode(word);
        let (run, before) = (Run::new(counts[0], times[0], times[1]), Run::new(counts[1], times[2], times[3]));
        Self { run, has_fired, before, had_fired }
    }

    pub(crate) fn word(self) -> U256 {
        let Self { run, has_fired, before, had_fired } = self;
        let times = [run.first_ms, run.last_ms, before.first_ms, before.last_ms];
        encode(times, [run.count, before.count], [has_fired, had_fired])
    }

    /// Returns whether the trigger has fired and is not armed again yet.
    pub(crate) fn has_fired(self) -> bool {
        self.has_fired
    }

    /// Returns whether a reading is older than the watermark.
    pub(crate) fn is_late(self, reading: &Reading) -> bool {
        reading.time_ms < self.run.last_ms
    }

    /// Evaluates a live reading, and returns whether it fires.
    pub(crate) fn step(&mut self, config: &Trigger, reading: &Reading, side: Side) -> bool {
        if reading.time_ms > self.run.last_ms {
            (self.before, self.had_fired) = (self.run, self.has_fired);
        }
        self.run = self.run.next(config, reading, side);
        self.run.fires(config, side, &mut self.has_fired)
    }
}

/// The late state of one subject.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Backlog {
    /// The current run of late readings, in the order of their arrival.
    run: Run,
    has_fired: bool,
    /// The live run that ends where the outage starts. It is empty if it had fired.
    before: Run,
    /// The live run that starts where the outage ends.
    after: Run,
    /// How many readings of the current live run are older than `after`.
    older: u16,
    /// The time of the last received reading of the outage that was not beyond the limit, or zero.
    break_ms: u64,
    /// Whether the trigger had fired before the outage, and no reading of the outage has been back.
    had_fired: bool,
}

impl Backlog {
    pub(crate) fn from_words([own, edges]: [U256; 2]) -> Self {
        let ([first_ms, last_ms, break_ms, _], [count, older], [has_fired, had_fired]) = decode(own);
        let (times, counts, _) = decode(edges);
        let (before, after) = (Run::new(counts[0], times[0], times[1]), Run::new(counts[1], times[2], times[3]));
        Self { run: Run::new(count, first_ms, last_ms), has_fired, before, after, older, break_ms, had_fired }
    }

    pub(crate) fn words(self) -> [U256; 2] {
        let Self { run, has_fired, before, after, older, break_ms, had_fired } = self;
        let edges = [before.first_ms, before.last_ms, after.first_ms, after.last_ms];
        [
            encode([run.first_ms, run.last_ms, break_ms, 0], [run.count, older], [has_fired, had_fired]),
            encode(edges, [before.count, after.count], [false; 2]),
        ]
    }

    /// Starts a backlog whose outage lies between the last two watermarks.
    fn new(LiveRun { run, before, had_fired, .. }: LiveRun) -> Self {
        Self {
            before: Run { count: if had_fired { 0 } else { before.count }, ..before },
            after: Run::new(0, run.last_ms, run.last_ms),
            older: if run.first_ms < run.last_ms { before.count } else { 0 },
            had_fired,
            ..Self::default()
        }
    }

    /// Evaluates a late reading, corrects the live state with it, and returns whether it fires.
    pub(crate) fn step(&mut self, live: &mut LiveRun, config: &Trigger, reading: &Reading, side: Side) -> bool {
        let time_ms = reading.time_ms;
        if time_ms > self.after.first_ms {
            *self = Self::new(*live);
        }
        let end_ms = self.after.first_ms;
        let is_ongoing = live.run.count > 0 && live.run.first_ms <= end_ms;
        if is_ongoing {
            self.after = Run::new(live.run.count.saturating_sub(self.older).max(1), end_ms, live.run.last_ms);
        }
        let previous = self.run.in_time_order();
        self.run = self.run.next(config, reading, side);
        let (mut run, mut corrected) = (self.run.in_time_order(), None);
        let is_in_outage = self.before.last_ms < time_ms && time_ms < end_ms;
        if is_in_outage && side == Side::Beyond {
            if self.break_ms == 0 || self.break_ms > time_ms {
                run = self.before.join(run, config).unwrap_or(run);
            }
            corrected = run.join(self.after, config).filter(|_| self.break_ms < time_ms);
            run = corrected.unwrap_or(run);
        } else if is_in_outage {
            self.break_ms = time_ms;
            let rest = previous.join(self.after, config).filter(|rest| rest.first_ms > time_ms);
            corrected = (live.run.first_ms < time_ms).then_some(rest.unwrap_or(self.after));
            if side == Side::Back && std::mem::take(&mut self.had_fired) {
                live.has_fired = false;
            }
        }
        if let Some(corrected) = corrected.filter(|_| is_ongoing) {
            (live.run, self.older) = (corrected, corrected.count.saturating_sub(self.after.count));
        }
        run.fires(config, side, &mut self.has_fired)
    }
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, reason = "the histories have six readings")]
mod tests {
    use super::*;
    use crate::things::IThings::TriggerKind;
    use alloy_primitives::B256;
    use std::collections::BTreeSet;

    fn config(readings: u32, duration: u64, interval: u64) -> Trigger {
        Trigger { minReadings: readings, duration, interval, ..Trigger::new(TriggerKind::Sustained, [1; 4], 1, 0) }
    }

    /// Sends readings that are a second apart in the given order, and returns the excursions that fire.
    fn fired(config: &Trigger, sides: &[Side], order: &[usize]) -> BTreeSet<usize> {
        let mut words = (U256::ZERO, [U256::ZERO; 2]);
        let firings = order.iter().copied().filter(|&index| {
            let reading = Reading::of_message(B256::ZERO, to_ms(index as u64 + 1));
            let mut live = LiveRun::from_word(words.0);
            let fires = if live.is_late(&reading) {
                let mut backlog = Backlog::from_words(words.1);
                let fires = backlog.step(&mut live, config, &reading, sides[index]);
                words.1 = backlog.words();
                fires
            } else {
                live.step(config, &reading, sides[index])
            };
            words.0 = live.word();
            fires
        });
        firings.map(|index| sides[..index].iter().filter(|side| **side == Side::Back).count()).collect()
    }

    #[test]
    fn backlog_fires_every_excursion_of_the_sorted_readings() {
        let mut orders = vec![vec![0, 2, 1, 5, 4, 3]];
        for (start, end) in (0..6).flat_map(|end| (0..end).map(move |start| (start, end))) {
            orders.push((0..start).chain([end]).chain(start..end).chain(end + 1..6).collect());
            orders.push((0..start).chain((start..=end).rev()).chain(end + 1..6).collect());
        }
        let configs = [(config(2, 0, 0), 2), (config(3, 0, 1), 3), (config(0, 2, 0), 3), (config(0, 3, 1), 4)];
        for number in 0..729_usize {
            let sides = [1, 3, 9, 27, 81, 243].map(|unit| [Side::Back, Side::Margin, Side::Beyond][number / unit % 3]);
            let is_spike = sides.iter().filter(|side| **side == Side::Beyond).count() == 1;
            for (config, length) in &configs {
                let is_long = |part: &[Side]| part.split(|side| *side != Side::Beyond).any(|run| run.len() >= *length);
                let excursions = sides.split(|side| *side == Side::Back).enumerate();
                let expected: BTreeSet<_> = excursions.filter(|(_, part)| is_long(part)).map(|it| it.0).collect();
                for order in &orders {
                    let actual = fired(config, &sides, order);
                    assert!(actual.is_superset(&expected), "missed: {sides:?} {order:?} {config:?}");
                    if is_spike || config.interval == 1 {
                        assert_eq!(actual, expected, "{sides:?} {order:?} {config:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn live_readings_during_a_backlog_count_once() {
        let firings = |readings| fired(&config(readings, 0, 0), &[Side::Beyond; 6], &[0, 3, 1, 4, 2, 5]).len();
        assert_eq!([6, 7].map(firings), [1, 0]);
    }

    #[test]
    fn repeated_time_is_a_duplicate_only_if_it_comes_from_the_payload() {
        for has_own_time in [true, false] {
            let mut live = LiveRun::from_word(U256::ZERO);
            let reading = Reading { has_own_time, ..Reading::of_message(B256::ZERO, 5_000) };
            assert_eq!([(); 2].map(|()| live.step(&config(2, 1, 0), &reading, Side::Beyond)), [false, !has_own_time]);
        }
    }
}
