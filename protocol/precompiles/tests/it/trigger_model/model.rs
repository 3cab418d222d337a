//! The reference model of `docs/specification/triggers.md`. It shares only the ABI types with the precompile.
use crate::trigger_model::{
    fences::{Fence, WAIT_SECONDS},
    geometry::{chord, distance_outside},
    history::{Call, Content, Ids, Intervention, Message, Operation, Outcome, Point, Reading, Rule, Setup},
    pairs::{Meetings, Reports},
};
use alloy_primitives::{B256, I256};
use pervade_contracts::{
    ISemantics::ValueKind,
    IThings::{
        Firing, FiringKind, SuspensionReason, Trigger, TriggerKind as Kind, TriggerStatus as Status, TrustLevel,
    },
};
use pervade_evm_ext::test_utils::START;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The distance from a limit, in meters, within which rounding decides the result.
const ROUNDING_METERS: f64 = 0.005;
/// The distance by which the fixes of a parked tracker may differ.
const NOISE_METERS: f64 = 50.0;

/// Returns the outcome of each trigger, or `None` if one depends on the rounding of a distance or on a jump's timer.
pub fn run(ids: Ids, setup: &Setup, operations: &[Operation]) -> Option<Vec<Outcome>> {
    let outcome = |(index, config): (usize, &Trigger)| {
        let mut model =
            Model { t: config.clone(), ids, is_private: setup.is_private, status: Status::Active, s: State::default() };
        model.create();
        for operation in operations {
            match operation {
                Operation::Publish(messages) => {
                    for message in messages {
                        model.receive(message);
                        model.follow_latest_values(message);
                    }
                    model.end_batch();
                }
                Operation::Intervene(intervention) => model.intervene(index, *intervention),
                Operation::NextBlock(seconds) => model.next_block(*seconds),
            }
        }
        let Model { status, s, .. } = model;
        (!s.is_undecidable).then_some(Outcome { calls: s.calls, status, firings: s.firings })
    };
    setup.triggers.iter().enumerate().map(outcome).collect()
}

/// The state for one thing and subject.
#[derive(Default)]
struct Subject {
    /// The time of the newest reading that the trigger has evaluated.
    watermark: u64,
    is_raised: bool,
    /// Whether a reading from the future has been evaluated, so that a threshold no longer uses the latest value.
    has_been_ahead: bool,
    /// The times of the readings that have completed a sustained run, or continued an excursion after its firing.
    held: Vec<u64>,
    /// The times of the consecutive readings beyond the limit that end with the newest one, each with the
    /// milliseconds by which it counts as earlier because it is in the future.
    run: Vec<(u64, u64)>,
    /// The number of those readings whose payload repeats the previous time.
    repeats: usize,
    fence: Fence,
    /// The contents of the last readings or messages of a `Published` trigger that a source could repeat.
    recent: VecDeque<Vec<(B256, B256, I256, u64)>>,
    /// The block time from which silence is measured.
    last_heard: Option<u64>,
    is_silent: bool,
}

#[derive(Default)]
struct State {
    now: u64,
    block: usize,
    subjects: BTreeMap<(B256, B256), Subject>,
    has_reading: bool,
    /// The time of the latest value of each thing and subject, and that time before the current reading.
    latest: BTreeMap<(B256, B256), u64>,
    previous: u64,
    meetings: Meetings,
    reports: Reports,
    /// The late firings of the current batch.
    late: Vec<Firing>,
    /// The times of each thing's readings in the current batch that need a `Backlog` notice.
    backlogs: BTreeMap<B256, BTreeSet<u64>>,
    next_time: u64,
    queue: VecDeque<Firing>,
    firings: u64,
    dropped: u64,
    missed: u64,
    owed_suspension: Option<SuspensionReason>,
    owes_reconfigured: bool,
    is_drained: bool,
    denying_instances: BTreeSet<B256>,
    is_undecidable: bool,
    calls: Vec<Call>,
}

struct Model {
    t: Trigger,
    ids: Ids,
    is_private: bool,
    status: Status,
    s: State,
}

impl Model {
    fn create(&mut self) {
        self.s.now = START;
        self.s.next_time = self.t.startTime;
        if self.t.kind == Kind::Silence && self.t.thing != self.ids.fleet {
            let subject = if self.t.subject.is_zero() { self.t.thing } else { self.t.subject };
            self.s.subjects.entry((self.t.thing, subject)).or_default().last_heard = Some(START.max(self.t.startTime));
        }
    }

    fn watches(&self, thing: B256) -> bool {
        [self.t.thing, self.t.otherThing].contains(&thing)
            || (self.t.thing == self.ids.fleet && self.ids.instances.contains(&thing))
    }

    fn is_before_end(&self, time: u64) -> bool {
        self.t.endTime == 0 || time < self.t.endTime
    }

    /// Returns whether a time is more than `limits.observed_ahead_ms_max` ahead.
    fn is_ahead(&self, time_ms: u64) -> bool {
        time_ms > (self.s.now + 30) * 1_000
    }

    /// Returns the time of a subject's latest value, unless that is dated in the future.
    fn latest(&self, key: (B256, B256)) -> u64 {
        self.s.latest.get(&key).copied().filter(|time| !self.is_ahead(*time)).unwrap_or(0)
    }

    /// Follows the thing's latest values, even if the trigger has missed the message.
    fn follow_latest_values(&mut self, message: &Message) {
        let mut changed = BTreeMap::new();
        for reading in message.accepted_readings().into_iter().flatten() {
            if self.t.model == message.mapping().model && self.t.property == reading.rule.property() {
                let key = (message.thing, reading.subject);
                let latest = changed.entry(key).or_insert(self.latest(key));
                *latest = reading.timestamp_ms.unwrap_or(message.time_ms).max(*latest);
            }
        }
        // A threshold relies on the latest value, so it cannot know which time a value from the future has replaced.
        self.s.is_undecidable |= self.status != Status::Active && changed.values().any(|time| self.is_ahead(*time));
        self.s.latest.extend(changed);
    }

    fn receive(&mut self, message: &Message) {
        let Some(mut readings) = message.accepted_readings().filter(|_| self.watches(message.thing)) else { return };
        if self.s.is_drained {
            self.suspend(SuspensionReason::Underfunded);
        }
        self.s.missed += u64::from(self.status == Status::Suspended);
        let t = self.t.clone();
        let mapping = message.mapping();
        if (message.trust as u8) < t.minTrustLevel as u8
            || !(t.mappingId.is_zero() || t.mappingId == mapping.id)
            || !(t.property.is_zero() || t.model == mapping.model)
            || (t.kind == Kind::Silence && message.content == Content::DeathCertificate)
            || self.s.denying_instances.contains(&message.thing)
        {
            return;
        }
        let all = readings.clone();
        if t.property.is_zero() && matches!(t.kind, Kind::Published | Kind::Silence) {
            readings =
                vec![Reading { rule: Rule::Label, subject: message.thing, value: I256::ZERO, timestamp_ms: None }];
        }
        let mut latest = BTreeMap::new();
        for one @ Reading { rule, subject, value, timestamp_ms } in readings {
            let time_ms = timestamp_ms.unwrap_or(message.time_ms);
            let latest = latest.entry((subject, rule.property())).or_insert(self.latest((message.thing, subject)));
            self.s.previous = *latest;
            if !self.is_ahead(time_ms) {
                *latest = time_ms.max(*latest);
            }
            let has_right_type = match t.kind {
                Kind::Threshold | Kind::Sustained => {
                    matches!(rule.kind(), ValueKind::Number | ValueKind::Bool)
                }
                Kind::Geofence | Kind::Colocated => rule.kind() == ValueKind::Position,
                _ => true,
            };
            if self.status == Status::Active
                && has_right_type
                && (t.property.is_zero() || t.property == rule.property())
                && (t.subject.is_zero() || t.subject == subject)
                && time_ms >= t.startTime * 1_000
                && self.is_before_end(time_ms / 1_000)
            {
                let thing = message.thing;
                let exponent = rule.exponent();
                let reading = Firing { thing, subject, value, exponent, ..self.entry(FiringKind::Triggered, time_ms) };
                if t.kind == Kind::Published && !self.ids.is_version_3 {
                    self.publish(
                        reading,
                        message,
                        if t.property.is_zero() { &all } else { std::slice::from_ref(&one) },
                    );
                    continue;
                }
                for firing in self.evaluate(reading, timestamp_ms.is_some()) {
                    let key = |it: &Firing| (it.kind, it.thing, it.subject);
                    let is_repeated = firing.late && self.s.late.iter().any(|it| key(it) == key(&firing));
                    self.s.late.extend(firing.late.then(|| firing.clone()));
                    let is_denied = t.kind == Kind::Colocated && self.s.denying_instances.contains(&firing.subject);
                    if self.status == Status::Active && !is_repeated && !is_denied {
                        self.fire(firing);
                    }
                }
            }
        }
    }

    /// Fires a `Published` trigger for readings, unless they repeat one of the last three that could be repeated.
    fn publish(&mut self, firing: Firing, message: &Message, readings: &[Reading]) {
        let time_of = |reading: &Reading| reading.timestamp_ms.unwrap_or(message.time_ms);
        let time = readings.iter().map(time_of).max().unwrap_or(message.time_ms);
        let is_ahead = self.is_ahead(time);
        let subject = self.s.subjects.entry((firing.thing, firing.subject)).or_default();
        let has_timestamps = !readings.is_empty() && readings.iter().all(|reading| reading.timestamp_ms.is_some());
        if has_timestamps && message.trust != TrustLevel::Device {
            let content =
                Vec::from_iter(readings.iter().map(|it| (it.subject, it.rule.property(), it.value, time_of(it))));
            if subject.recent.contains(&content) {
                return;
            }
            subject.recent.push_front(content);
            subject.recent.truncate(3);
        }
        let late = time < subject.watermark;
        if !is_ahead {
            subject.watermark = subject.watermark.max(time);
        }
        self.fire(Firing { late, ..firing });
    }

    fn end_batch(&mut self) {
        self.s.late.clear();
        for (thing, times) in std::mem::take(&mut self.s.backlogs) {
            let notice = self.entry(FiringKind::Backlog, *times.first().unwrap());
            if self.status == Status::Active {
                self.fire(Firing { thing, value: I256::unchecked_from(*times.last().unwrap()), late: true, ..notice });
            }
        }
    }

    fn evaluate(&mut self, mut reading: Firing, has_timestamp: bool) -> Vec<Firing> {
        if matches!(self.t.kind, Kind::Colocated | Kind::Encountered) && self.is_ahead(reading.timeMs) {
            reading.timeMs = self.s.now * 1_000;
        }
        let thing = reading.thing;
        let time = reading.timeMs;
        let (firings, is_backlog) = match self.t.kind {
            Kind::Published => return vec![reading],
            Kind::Silence => return Vec::from_iter(self.end_silence(reading)),
            Kind::Geofence => return self.locate(reading),
            Kind::Colocated => self.s.meetings.receive(&self.t, reading, &mut self.s.is_undecidable),
            Kind::Encountered => self.s.reports.receive(&self.t, reading),
            _ => return Vec::from_iter(self.measure(reading, has_timestamp)),
        };
        if is_backlog {
            self.s.backlogs.entry(thing).or_default().insert(time);
        }
        firings
    }

    fn end_silence(&mut self, reading: Firing) -> Option<Firing> {
        let t = &self.t;
        let s = &mut self.s;
        let key = (reading.thing, reading.subject);
        let placeholder = if s.has_reading { None } else { s.subjects.pop_first() };
        s.has_reading = true;
        let resolution = t.interval.min(t.duration);
        let resolution = if t.thing == self.ids.fleet { resolution.max(1) } else { 1 };
        let shift = u64::from(u32::from_be_bytes(*reading.thing.first_chunk().unwrap()));
        let now = s.now.max(t.startTime);
        let last_heard = (now..now + resolution).find(|time| (time + shift).is_multiple_of(resolution));
        let previous = s.subjects.insert(key, Subject { last_heard, ..Subject::default() });
        let ((_, subject), previous) = placeholder.or(previous.map(|previous| (key, previous)))?;
        previous.is_silent.then_some(Firing { kind: FiringKind::Cleared, subject, ..reading })
    }

    /// Evaluates a reading for a `Threshold` or `Sustained` trigger.
    fn measure(&mut self, reading: Firing, has_timestamp: bool) -> Option<Firing> {
        let t = &self.t;
        let time = reading.timeMs;
        let is_ahead = self.is_ahead(time);
        let Verdict { is_beyond, is_back } = compare(t, &reading);
        let subject = self.s.subjects.entry((reading.thing, reading.subject)).or_default();
        let is_filtered = !t.mappingId.is_zero() || t.minTrustLevel as u8 > TrustLevel::Gateway as u8 || t.endTime != 0;
        if t.kind == Kind::Threshold && !is_filtered && !self.is_private && !subject.has_been_ahead {
            subject.held.extend((subject.is_raised && self.s.previous > subject.watermark).then_some(self.s.previous));
            subject.watermark = subject.watermark.max(self.s.previous);
        }
        subject.has_been_ahead |= is_ahead;
        if time < subject.watermark {
            let ends_run = !is_beyond && t.kind == Kind::Sustained && t.minReadings != 1;
            let is_in_run = t.kind == Kind::Sustained && subject.run.iter().any(|it| it.0 - it.1 <= time);
            if (is_back || ends_run) && (is_in_run || subject.held.iter().any(|held| time < *held)) {
                self.s.backlogs.entry(reading.thing).or_default().insert(time);
            }
            return is_beyond.then_some(Firing { late: true, ..reading });
        }
        if !is_ahead && time > subject.watermark {
            subject.watermark = time;
            subject.held.extend((subject.is_raised && !is_back).then_some(time));
        }

        let run = &mut subject.run;
        let kept_lead = run.last().filter(|(last, lead)| *lead > 0 && *last <= time).map(|it| it.1);
        let lead = if is_ahead { kept_lead.unwrap_or((time / 1_000 - self.s.now) * 1_000) } else { 0 };
        let pause = run.last().map(|(last, earlier)| last.abs_diff(time).min((last - earlier).abs_diff(time - lead)));
        if !is_beyond || pause.is_some_and(|pause| t.interval != 0 && pause > t.interval * 1_000) {
            run.clear();
        }
        if is_beyond {
            run.push((time, lead));
            subject.repeats = if run.len() == 1 {
                0
            } else {
                subject.repeats + usize::from(has_timestamp && run[run.len() - 2].0 == time)
            };
        }
        let holds = is_beyond
            && (t.kind == Kind::Threshold
                || (1..=run.len() - subject.repeats).contains(&(t.minReadings as usize))
                || (t.duration != 0 && run.iter().any(|it| it.0 - it.1 + t.duration * 1_000 <= time - lead)));
        let was_raised = subject.is_raised;
        subject.is_raised = holds || (was_raised && !is_back);
        let continues_run = is_beyond && t.kind == Kind::Sustained && run.len() - subject.repeats > 1;
        subject.held.extend((subject.is_raised && continues_run).then_some(subject.watermark));
        (holds && !was_raised).then_some(reading)
    }

    /// Evaluates a position for a `Geofence` trigger.
    fn locate(&mut self, reading: Firing) -> Vec<Firing> {
        let is_ahead = self.is_ahead(reading.timeMs);
        let t = &self.t;
        let s = &mut self.s;
        let area: Vec<_> = t.area.iter().copied().map(Point::unpack).collect();
        let position = Point::unpack(reading.value);
        let is_undecidable = &mut s.is_undecidable;
        let mut is_within = |slack: u32| match area[..] {
            [center] => !exceeds(chord(center, position), (t.radiusMeters + slack).into(), is_undecidable),
            _ => distance_outside(&area, position).is_none_or(|it| !exceeds(it, slack.into(), is_undecidable)),
        };
        let is_inside = if is_within(0) { Some(true) } else { (!is_within(t.hysteresis.to())).then_some(false) };

        let subject = s.subjects.entry((reading.thing, reading.subject)).or_default();
        if reading.timeMs < subject.watermark {
            if is_inside == Some(false) && subject.fence.precedes_exit(reading.timeMs) {
                s.backlogs.entry(reading.thing).or_default().insert(reading.timeMs);
            }
            let kind = match is_inside {
                Some(true) => FiringKind::Triggered,
                Some(false) if subject.fence.was_inside_at(reading.timeMs) => FiringKind::Cleared,
                _ => return Vec::new(),
            };
            return vec![Firing { kind, late: true, ..reading }];
        }
        let previous_ms = subject.watermark;
        if !is_ahead {
            subject.watermark = reading.timeMs;
        }
        let mut is_near = |first: &Firing, second: &Firing| {
            !exceeds(chord(Point::unpack(first.value), Point::unpack(second.value)), NOISE_METERS, is_undecidable)
        };
        let thing = reading.thing;
        let firings = subject.fence.receive(reading, is_inside, [previous_ms, subject.watermark], s.now, &mut is_near);
        if let Some(time) = subject.fence.stray_ms.take() {
            s.backlogs.entry(thing).or_default().insert(time);
        }
        firings
    }

    fn intervene(&mut self, index: usize, intervention: Intervention) {
        match intervention {
            Intervention::Drain(trigger) if trigger == index => self.s.is_drained = true,
            Intervention::Revoke(trigger) if trigger == index => self.suspend(SuspensionReason::NotAuthorized),
            Intervention::Restore(trigger) if trigger == index => self.restore(),
            _ if self.status == Status::Ended => {}
            Intervention::Delete(trigger) if trigger == index => self.end(),
            Intervention::Reconfigure(thing) if self.watches(thing) => self.reconfigured(thing),
            Intervention::GrantOnInstance { trigger, instance, may_watch } if trigger == index => {
                self.s.denying_instances.retain(|denying| *denying != instance);
                self.s.denying_instances.extend((!may_watch).then_some(instance));
                self.reconfigured(instance);
            }
            _ => {}
        }
    }

    fn suspend(&mut self, reason: SuspensionReason) {
        if self.status == Status::Active {
            self.status = Status::Suspended;
            self.s.owed_suspension = Some(reason);
            self.s.missed = 0;
            if !self.ids.is_version_3 {
                self.queue_suspension();
            }
        }
    }

    fn restore(&mut self) {
        self.s.is_drained = false;
        if self.status != Status::Suspended {
            return;
        }
        self.status = Status::Active;
        self.queue_suspension();
        self.push(self.notice(FiringKind::Resumed, self.s.missed));
        self.queue_owed_notice();
        for subject in self.s.subjects.values_mut() {
            subject.last_heard = subject.last_heard.map(|time| time.max(self.s.now));
        }
    }

    fn end(&mut self) {
        self.status = Status::Ended;
        self.queue_suspension();
        if std::mem::take(&mut self.s.owes_reconfigured) {
            self.push(self.notice(FiringKind::Reconfigured, 0));
        }
        self.push(self.notice(FiringKind::Ended, 0));
    }

    fn queue_suspension(&mut self) {
        if let Some(reason) = self.s.owed_suspension.take() {
            self.push(self.notice(FiringKind::Suspended, reason as u64));
        }
    }

    fn reconfigured(&mut self, thing: B256) {
        if self.status == Status::Active && self.has_space() {
            self.push(Firing { thing, ..self.notice(FiringKind::Reconfigured, 0) });
        } else {
            self.s.owes_reconfigured = true;
        }
    }

    fn queue_owed_notice(&mut self) {
        if std::mem::take(&mut self.s.owes_reconfigured) {
            self.reconfigured(self.t.thing);
        }
    }

    fn entry(&self, kind: FiringKind, time_ms: u64) -> Firing {
        let thing = self.t.thing;
        let subject = B256::ZERO;
        let value = I256::ZERO;
        Firing { kind, number: 0, dropped: 0, thing, subject, value, exponent: 0, timeMs: time_ms, late: false }
    }

    fn notice(&self, kind: FiringKind, value: u64) -> Firing {
        Firing { value: I256::unchecked_from(value), ..self.entry(kind, self.s.now * 1_000) }
    }

    fn capacity(&self) -> usize {
        match self.t.maxPending {
            0 if self.ids.is_version_3 => 1_024,
            0 => usize::MAX,
            entries => entries as usize,
        }
    }

    fn has_space(&self) -> bool {
        self.s.queue.len() < self.capacity()
    }

    fn push(&mut self, entry: Firing) {
        self.s.queue.push_back(Firing { dropped: std::mem::take(&mut self.s.dropped), ..entry });
    }

    fn fire(&mut self, firing: Firing) {
        if !self.has_space() {
            self.s.dropped += 1;
            return;
        }
        if firing.kind == FiringKind::Backlog {
            return self.push(firing);
        }
        self.s.firings += 1;
        self.push(Firing { number: self.s.firings, ..firing });
        if self.s.firings == u64::from(self.t.maxFirings) || self.t.kind == Kind::AtTime {
            self.status = Status::Ended;
        }
    }

    fn check_timers(&mut self) {
        let now = self.s.now;
        for key in self.s.subjects.keys().copied().collect::<Vec<_>>() {
            let Subject { last_heard: Some(time), is_silent: false, .. } = self.s.subjects[&key] else { continue };
            let due = time + self.t.duration;
            if self.status == Status::Active && due <= now && self.is_before_end(due) {
                self.s.subjects.entry(key).or_default().is_silent = true;
                self.fire(Firing { thing: key.0, subject: key.1, ..self.entry(FiringKind::Triggered, due * 1_000) });
            }
        }
        if matches!(self.t.kind, Kind::AtTime | Kind::Every) && self.status == Status::Active && self.s.next_time <= now
        {
            self.fire(self.entry(FiringKind::Triggered, self.s.next_time * 1_000));
            while self.status == Status::Active {
                self.s.next_time += self.t.interval;
                if !self.is_before_end(self.s.next_time) {
                    self.status = Status::Ended;
                } else if self.s.next_time > now {
                    break;
                } else {
                    self.s.dropped += 1;
                }
            }
        }
    }

    fn next_block(&mut self, seconds: u64) {
        if self.s.block > 0 {
            self.check_timers();
        }
        while let Some(firing) = self.next_call() {
            self.s.calls.push(Call { block: self.s.block, firing });
        }
        let mut jumps = self.s.subjects.values().filter_map(|subject| subject.fence.jump.as_ref());
        self.s.is_undecidable |= jumps.any(|(_, arrived)| arrived + WAIT_SECONDS <= self.s.now);
        self.s.block += 1;
        self.s.now += seconds;
    }

    fn next_call(&mut self) -> Option<Firing> {
        if self.s.queue.is_empty() {
            self.queue_suspension();
            if let Some(notice) = self.s.queue.pop_front() {
                return Some(notice);
            }
        }
        let has_ended = self.status == Status::Ended;
        let owes_dropped = self.s.dropped > 0 && (self.t.kind != Kind::Every || has_ended);
        let calls = self.s.queue.len() + usize::from(owes_dropped);
        if calls > 1 && self.s.is_drained && has_ended {
            let notices = self.s.queue.iter().filter(|it| it.number == 0 && it.kind != FiringKind::Ended).count();
            self.s.dropped += self.s.queue.drain(..).map(|lost| lost.dropped + lost.number.min(1)).sum::<u64>();
            self.end();
            self.s.queue.back_mut().unwrap().value = I256::unchecked_from(notices);
        }
        if calls > 0 && (!self.s.is_drained || has_ended) {
            if self.s.queue.is_empty() {
                self.push(self.notice(FiringKind::Dropped, 0));
            }
            let next = self.s.queue.pop_front();
            self.queue_owed_notice();
            return next;
        }
        if calls > 0 {
            self.suspend(SuspensionReason::Underfunded);
        }
        self.s.owed_suspension.take().map(|reason| self.notice(FiringKind::Suspended, reason as u64))
    }
}

pub fn exceeds(distance: f64, limit: f64, is_undecidable: &mut bool) -> bool {
    *is_undecidable |= (distance - limit).abs() < ROUNDING_METERS;
    distance > limit
}

struct Verdict {
    is_beyond: bool,
    is_back: bool,
}

fn compare(t: &Trigger, reading: &Firing) -> Verdict {
    let thousandths = |number: i64, exponent: i8| number * 10i64.pow(u32::try_from(exponent + 3).unwrap());
    let value = thousandths(reading.value.as_i64(), reading.exponent);
    let limit = thousandths(t.threshold.as_i64(), t.exponent);
    let is_beyond = [value < limit, value <= limit, value == limit, value != limit, value >= limit, value > limit]
        [t.comparison as usize];
    Verdict { is_beyond, is_back: !is_beyond && (value - limit).abs() >= thousandths(t.hysteresis.to(), t.exponent) }
}
