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
    /// The time at which each thing was last found apart after a meeting.
    parted: BTreeMap<B256, u64>,
    /// The period and the meters of each thing's moves since its last pause.
    moves: BTreeMap<B256, Vec<(u64, f64)>>,
    dropped: Vec<Dropped>,
    /// The meters that `otherThing` has traveled.
    traveled: f64,
}

/// A position of `thing` or of an instance that was replaced or late.
struct Dropped {
    /// The period of 30 seconds with the newest time of its side.
    period: u64,
    /// Its meters from the newest position of `otherThing`, or `None` for the last position of a meeting.
    apart: Option<f64>,
    /// What `otherThing` had traveled by then.
    traveled: f64,
}

impl Meetings {
    /// Returns the meters that a thing has moved in the period of its newest position and the one before.
    fn path(&self, newest: &Firing) -> f64 {
        let in_period = |period: u64| {
            let moves = self.moves.get(&newest.thing).into_iter().flatten();
            let meters: f64 = moves.filter(|it| it.0 == period).map(|it| it.1).sum();
            if meters < 8_388.607 { meters } else { f64::INFINITY }
        };
        in_period(newest.timeMs / 30_000) + in_period(newest.timeMs / 30_000 - 1)
    }

    pub fn receive(&mut self, t: &Trigger, reading: Firing, is_undecidable: &mut bool) -> Verdict {
        let is_other = reading.thing == t.otherThing;
        let time = reading.timeMs;
        let radius = f64::from(t.radiusMeters);
        let outer_radius = radius + f64::from(t.hysteresis.to::<u32>());
        let own_newest =
            self.all.iter().filter(|it| it.thing == reading.thing).map(|it| it.timeMs).fold(time, u64::max);
        let late = time < own_newest;
        let mut partners = Vec::from_iter(self.all.iter().filter(|it| (it.thing == t.otherThing) != is_other));
        let previous = self.all.iter().filter(|it| it.thing == reading.thing).max_by_key(|it| it.timeMs);
        let ball =
            partners.first().map(|center| (*center, partners.iter().map(|it| meters(center, it)).fold(0.0, f64::max)));
        let newest = partners.iter().map(|it| it.timeMs).max().unwrap_or(0);
        let is_behind = late || time + t.interval.min(30) * 1_000 < newest;
        let other = self.all.iter().filter(|it| it.thing == t.otherThing).max_by_key(|it| it.timeMs);
        let was_together = self.together.contains(&reading.thing);
        if let Some(previous) = previous {
            let step = meters(previous, &reading);
            self.traveled += if is_other && !late { step } else { 0.0 };
            let moves = self.moves.entry(reading.thing).or_default();
            moves.push((own_newest / 30_000, step));
            if previous.timeMs + 2 * t.interval * 1_000 < time {
                moves.clear();
            }
        }
        let mut recent = self.dropped.iter().filter(|it| it.period + 1 >= newest / 30_000);
        let may_meet_dropped = time < newest
            && match other.filter(|_| !is_other) {
                Some(other) => {
                    let path = self.path(other);
                    path > 0.0 && !exceeds(meters(other, &reading), radius + path, is_undecidable)
                }
                None => recent.any(|it| match it.apart {
                    Some(apart) => !exceeds(apart, radius + self.traveled - it.traveled, is_undecidable),
                    None => self.traveled > it.traveled,
                }),
            };
        let mut is_apart = true;
        let mut may_split = false;
        let mut may_hide_parting = false;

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
                if self.together.contains(&first) && apart.is_some_and(|it| exceeds(it, outer_radius, is_undecidable)) {
                    self.together.remove(&first);
                    self.parted.insert(first, time.max(partner.timeMs));
                }
                self.unfollowed.extend((is_other && name != t.thing && precedes(partner, previous)).then_some(name));
            }

            let were_together = self.together.contains(&first);
            let limit = if were_together { outer_radius } else { radius };
            let is_compared = !is_forgotten && are_close(t, partner.timeMs, time);
            let are_together =
                if is_compared { !exceeds(meters(partner, &reading), limit, is_undecidable) } else { were_together };
            firings.extend((are_together && !were_together).then(|| Firing { subject: name, late, ..reading.clone() }));

            let is_only_partner = !is_other || name == t.thing;
            let is_before_parting = self.parted.get(&first).is_some_and(|parted| time / 1_000 <= parted / 1_000);
            may_split |= !is_only_partner || were_together || is_before_parting;
            is_apart &= !(is_only_partner && (were_together || are_together));
            let is_still =
                previous.is_some_and(|it| it.value == reading.value && are_close(t, it.timeMs, partner.timeMs));
            let is_lagging = time < partner.timeMs && !(late || (is_behind && is_only_partner));
            if (were_together || are_together) && is_lagging && !is_still {
                let path = self.path(partner);
                may_hide_parting |=
                    path > 0.0 && exceeds(meters(partner, &reading) + path, outer_radius, is_undecidable);
            }
            if !late {
                self.together.remove(&first);
                self.together.extend(are_together.then_some(first));
                self.parted.extend((were_together && !are_together).then_some((first, time.max(partner.timeMs))));
            }
        }

        let is_awaited = !is_other && other.is_none_or(|it| it.timeMs < time);
        let stays_together = was_together && self.together.contains(&reading.thing);
        if let Some(previous) = previous.filter(|_| is_awaited && !stays_together) {
            let side = self.all.iter().filter(|it| it.thing != t.otherThing);
            let period = side.map(|it| it.timeMs).fold(time, u64::max) / 30_000;
            let lost = if late { &reading } else { previous };
            let apart = (!was_together).then(|| other.map_or(0.0, |it| meters(it, lost)));
            self.dropped.push(Dropped { period, apart, traveled: self.traveled });
        }
        let needs_notice = ball.is_some_and(|(center, range)| {
            let apart = meters(center, &reading);
            let may_meet = (is_behind || (is_apart && may_meet_dropped)) && time <= newest + t.interval * 1_000;
            (may_meet && !exceeds(apart, range + radius, is_undecidable))
                || (is_behind && may_split && exceeds(apart + range, outer_radius, is_undecidable))
        });
        self.all.push(reading);
        (firings, needs_notice || may_hide_parting)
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
