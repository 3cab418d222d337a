//! The part of the model that evaluates `Colocated` and `Encountered` triggers. It keeps every position, and has no grid.
use super::{geometry::chord, history::Point, model::exceeds};
use alloy_primitives::B256;
use pervade_contracts::IThings::{Firing, Trigger};
use std::collections::{BTreeMap, BTreeSet};

fn are_close(t: &Trigger, first: u64, second: u64) -> bool {
    t.interval == 0 || first.abs_diff(second) <= t.interval * 1_000
}

/// Returns whether a reading could match one of the partner other than by a comparison in time order.
fn is_backlog(t: &Trigger, time: u64, is_late: bool, partners_newest: u64) -> bool {
    if are_close(t, time, partners_newest) { is_late } else { time < partners_newest }
}

fn meters(first: &Firing, second: &Firing) -> f64 {
    chord(Point::unpack(first.value), Point::unpack(second.value))
}

/// The firings of a reading, and whether it belongs in a `Backlog` notice.
pub type Verdict = (Vec<Firing>, bool);

#[derive(Default)]
pub struct Meetings {
    /// The positions of all things, in the order of their arrival.
    all: Vec<Firing>,
    /// The things that are together with `otherThing`.
    together: BTreeSet<B256>,
    /// The instances that have been outdated for two positions of `otherThing`.
    unfollowed: BTreeSet<B256>,
    dropped: Vec<Dropped>,
    /// The meters that `otherThing` has traveled.
    traveled: f64,
}

/// A position that was replaced or late.
struct Dropped {
    is_other: bool,
    /// The period of 30 seconds with the newest time of its side.
    period: u64,
    /// Its meters from the newest position of `otherThing`, and what that had traveled by then.
    apart: f64,
    traveled: f64,
}

impl Meetings {
    pub fn receive(&mut self, t: &Trigger, reading: Firing, is_undecidable: &mut bool) -> Verdict {
        let is_other = reading.thing == t.otherThing;
        let time = reading.timeMs;
        let radius = f64::from(t.radiusMeters);
        let own_newest =
            self.all.iter().filter(|it| it.thing == reading.thing).map(|it| it.timeMs).fold(time, u64::max);
        let late = time < own_newest;
        let mut partners = Vec::from_iter(self.all.iter().filter(|it| (it.thing == t.otherThing) != is_other));
        let previous = self.all.iter().filter(|it| it.thing == reading.thing).max_by_key(|it| it.timeMs);
        let ball =
            partners.first().map(|center| (*center, partners.iter().map(|it| meters(center, it)).fold(0.0, f64::max)));
        let newest = partners.iter().map(|it| it.timeMs).max().unwrap_or(0);
        let other = self.all.iter().filter(|it| it.thing == t.otherThing).max_by_key(|it| it.timeMs);
        if let Some(previous) = previous {
            let side = self.all.iter().filter(|it| (it.thing == t.otherThing) == is_other);
            let period = side.map(|it| it.timeMs).fold(time, u64::max) / 30_000;
            let lost = if late { &reading } else { previous };
            let apart = if is_other { meters(previous, &reading) } else { other.map_or(0.0, |it| meters(it, lost)) };
            self.traveled += if is_other && !late { apart } else { 0.0 };
            let is_awaited = !self.together.contains(&reading.thing) && other.is_none_or(|it| it.timeMs < time);
            let counts = if is_other { apart > 0.0 } else { is_awaited };
            self.dropped.extend(counts.then_some(Dropped { is_other, period, apart, traveled: self.traveled }));
        }
        let mut recent = self.dropped.iter().filter(|it| it.is_other != is_other && it.period + 1 >= newest / 30_000);
        let may_meet_dropped = time < newest
            && recent.any(|it| {
                let apart = if is_other { it.apart } else { meters(other.unwrap(), &reading) - it.apart };
                !exceeds(apart, radius + self.traveled - it.traveled, is_undecidable)
            });
        let mut is_apart = true;

        partners.sort_by_key(|it| it.timeMs);
        let mut firings = Vec::new();
        for (name, partner) in BTreeMap::from_iter(partners.into_iter().map(|it| (it.thing, it))) {
            let is_forgotten = is_other && name != t.thing && partner.timeMs + t.interval * 1_000 < own_newest;
            let first = if is_other { name } else { reading.thing };
            if let Some(previous) = previous.filter(|_| !late) {
                let precedes = |a: &Firing, b: &Firing| a.timeMs + t.interval * 1_000 < b.timeMs;
                let is_unmatched =
                    precedes(partner, previous) || (precedes(previous, partner) && precedes(partner, &reading));
                let apart = match ball {
                    Some((center, range)) if !is_other && self.unfollowed.remove(&first) => {
                        Some(meters(center, previous) + range)
                    }
                    _ => (is_unmatched && !self.unfollowed.contains(&first)).then(|| meters(previous, partner)),
                };
                let limit = radius + f64::from(t.hysteresis.to::<u32>());
                if self.together.contains(&first) && apart.is_some_and(|it| exceeds(it, limit, is_undecidable)) {
                    self.together.remove(&first);
                }
                self.unfollowed.extend((is_other && name != t.thing && precedes(partner, previous)).then_some(name));
            }
            let is_only_partner = !is_other || name == t.thing;
            is_apart &= !(is_only_partner && self.together.contains(&first));
            if is_forgotten || !are_close(t, partner.timeMs, time) {
                continue;
            }
            let were_together = self.together.contains(&first);
            let limit = radius + if were_together { f64::from(t.hysteresis.to::<u32>()) } else { 0.0 };
            let are_together = !exceeds(meters(partner, &reading), limit, is_undecidable);
            firings.extend((are_together && !were_together).then(|| Firing { subject: name, late, ..reading.clone() }));
            is_apart &= !(is_only_partner && are_together);
            if !late {
                self.together.remove(&first);
                self.together.extend(are_together.then_some(first));
            }
        }
        let needs_notice = ball.is_some_and(|(center, range)| {
            (is_backlog(t, time, late, newest) || time + 30_000 < newest || (is_apart && may_meet_dropped))
                && !exceeds(meters(center, &reading), range + radius, is_undecidable)
        });
        self.all.push(reading);
        (firings, needs_notice)
    }
}

/// The newest time at which a thing has reported a subject, and whether that report is used.
#[derive(Default)]
pub struct Reports(BTreeMap<(B256, B256), (u64, bool)>);

impl Reports {
    pub fn receive(&mut self, t: &Trigger, reading: Firing) -> Verdict {
        if (reading.thing == t.otherThing) == (reading.subject == t.otherThing) {
            return Verdict::default();
        }
        let own_key = (reading.thing, reading.subject);
        let their_key = (reading.subject, reading.thing);
        let time = reading.timeMs;
        let newest = self.0.get(&own_key).map_or(0, |it| it.0);
        let late = time < newest;
        let theirs = self.0.get(&their_key).copied();
        let needs_notice = theirs.is_some_and(|(their_time, _)| is_backlog(t, time, late, their_time));

        let close = theirs.filter(|it| time != newest && are_close(t, it.0, time));
        if time > newest {
            self.0.insert(own_key, (time, close.is_some_and(|(their_time, is_used)| !is_used || time < their_time)));
            self.0.extend(close.map(|(their_time, _)| (their_key, (their_time, true))));
        }
        let firing = close.filter(|it| !it.1).map(|it| Firing { timeMs: time.max(it.0), late, ..reading.clone() });
        (Vec::from_iter(firing), needs_notice)
    }
}
