//! Generates random histories, and random splits of them into messages, transactions and blocks.
//!
//! Times, values and positions come from small grids, so that they often hit a limit exactly.
use crate::trigger_model::history::{Content, Ids, Intervention, Message, Operation, Point, Reading, Rule, Setup};
use alloy_primitives::{B256, FixedBytes, I256, U256};
use pervade_contracts::IThings::{Comparison, Trigger, TriggerKind as Kind, TrustLevel};
use pervade_evm_ext::test_utils::START;
use rand::{Rng, SeedableRng, rngs::StdRng};

pub const KINDS: [Kind; 9] = [
    Kind::AtTime,
    Kind::Every,
    Kind::Threshold,
    Kind::Colocated,
    Kind::Encountered,
    Kind::Published,
    Kind::Sustained,
    Kind::Silence,
    Kind::Geofence,
];
/// The number of triggers in a history.
pub const TRIGGERS: usize = 3;
/// The base fee of all blocks, in wei.
pub const BASE_FEE: u64 = 1_000;
const PALLET: B256 = B256::repeat_byte(0x9a);
/// Trondheim, the date line in Fiji, and the point where the equator meets the prime meridian.
const SITES: [Point; 3] = [
    Point { latitude: 634_000_000, longitude: 104_000_000 },
    Point { latitude: -168_000_000, longitude: 1_799_999_000 },
    Point { latitude: 0, longitude: 0 },
];

#[derive(Debug, Clone)]
enum Step {
    /// A message with at most one reading. Its time is the time of arrival.
    Arrive(Message),
    /// The message, if any, follows the intervention in the same block.
    Intervene(Intervention, Option<Message>),
    /// The clock advances to this time in milliseconds.
    WaitUntil(u64),
}

/// A source of random histories and splits.
pub struct Generator {
    rng: StdRng,
    ids: Ids,
    site: Point,
    clock_ms: u64,
    steps: Vec<Step>,
}

impl Generator {
    pub fn new(seed: u64, ids: Ids) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let site = SITES[rng.random_range(0..SITES.len())];
        Self { rng, ids, site, clock_ms: START * 1_000, steps: Vec::new() }
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.random_range(0..choices.len())]
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_ratio(percent, 100)
    }

    /// Returns `value` with the given probability, and otherwise zero.
    fn maybe<T: Default>(&mut self, percent: u32, value: T) -> T {
        if self.chance(percent) { value } else { T::default() }
    }

    /// Generates the triggers and the events of a history. [`Self::split`] then returns its operations.
    pub fn history(&mut self) -> Setup {
        // The triggers share their things, so that each of them sees most of the readings.
        let watched = self.pick(&[self.ids.things[0], self.ids.things[0], self.ids.fleet, self.ids.instances[0]]);
        let triggers: Vec<_> = (0..TRIGGERS).map(|_| self.trigger(watched)).collect();
        let is_eventful = self.chance(50);
        let mut is_drained = [false; TRIGGERS];
        // Runs and stays need a longer history.
        let more = if matches!(triggers[0].kind, Kind::Sustained | Kind::Threshold | Kind::Geofence) { 30 } else { 0 };
        for number in 0..more + self.rng.random_range(10..=26) {
            let index = if number < more { 0 } else { self.rng.random_range(0..TRIGGERS) };
            if self.chance(55) {
                self.clock_ms += self.pick(&[500, 1_000, 1_000, 2_000, 3_000, 7_000]);
                self.steps.push(Step::WaitUntil(self.clock_ms));
            }
            let step = if is_eventful && self.chance(25) {
                self.intervention(index, &triggers[index])
            } else {
                Step::Arrive(self.message(&triggers[index], watched))
            };
            match step {
                Step::Intervene(Intervention::Drain(_), _) => is_drained[index] = true,
                Step::Intervene(Intervention::Restore(_), _) => is_drained[index] = false,
                // The unused gas of a Suspended notice is refunded. The model does not count gas, so that is withdrawn too.
                Step::Intervene(Intervention::Delete(_), _) if is_drained[index] => {
                    self.steps.push(Step::Intervene(Intervention::Drain(index), None));
                }
                _ => {}
            }
            self.steps.push(step);
        }
        if is_eventful {
            self.steps.extend((0..TRIGGERS).map(|index| Step::Intervene(Intervention::Restore(index), None)));
        }
        Setup { triggers, is_private: false }
    }

    /// Returns a valid trigger of a random kind.
    pub fn trigger(&mut self, watched: B256) -> Trigger {
        let mut trigger = blank(self.pick(&KINDS));
        let kind = trigger.kind;
        let ids = self.ids;
        trigger.maxFirings = self.pick(&[0, 0, 0, 0, 0, 1, 3]);
        trigger.maxPending = self.pick(&[0, 0, 0, 1, 2]);
        trigger.startTime = START + self.pick(&[0, 3, 10, 20, 30]) - 20;
        trigger.endTime = self.pick(&[0, 0, 0, START + 12, START + 20]);
        if matches!(kind, Kind::AtTime | Kind::Every) {
            trigger.startTime += 10;
            trigger.interval = if kind == Kind::Every { self.pick(&[1, 3, 10]) } else { 0 };
            let ends = kind == Kind::Every && trigger.endTime > trigger.startTime;
            return Trigger { endTime: if ends { trigger.endTime } else { 0 }, ..trigger };
        }
        trigger.thing = watched;
        trigger.startTime = self.maybe(30, trigger.startTime);
        trigger.mappingId = self.maybe(15, ids.mappings[0].id);
        trigger.minTrustLevel = self.pick(&[[TrustLevel::None; 4], [TrustLevel::Gateway; 4]].concat());
        if watched == ids.things[0] && self.chance(15) {
            trigger.minTrustLevel = self.pick(&[TrustLevel::Quorum, TrustLevel::Device]);
        }
        let subject = self.pick(&[PALLET, watched]);
        trigger.subject = self.maybe(15, subject);
        let rule = match kind {
            Kind::Threshold | Kind::Sustained => Some(self.condition(&mut trigger)),
            Kind::Geofence | Kind::Colocated => self.pick(&[None, None, None, Some(Rule::Position), Some(Rule::Door)]),
            _ => self.pick(&[None, None, Some(Rule::Temperature), Some(Rule::Label), Some(Rule::Position)]),
        };
        if let Some(rule) = rule {
            trigger.model = ids.mappings[0].model;
            trigger.property = rule.property();
        }
        if matches!(kind, Kind::Colocated | Kind::Encountered) {
            trigger.otherThing = ids.things[1];
            trigger.interval = self.pick(&[if kind == Kind::Colocated { 100 } else { 0 }, 2, 10]);
        }
        match kind {
            Kind::Sustained => {
                (trigger.minReadings, trigger.duration) = self.pick(&[(1, 0), (2, 0), (3, 0), (0, 1), (0, 3), (3, 2)]);
                trigger.interval = self.pick(&[0, 0, 1, 3]);
            }
            Kind::Silence => {
                (trigger.duration, trigger.interval) = self.pick(&[(1, 0), (3, 0), (8, 0), (1, 1), (3, 5), (8, 2)]);
                // The order of subjects that fall silent together is unspecified, so a limit must not cut between them.
                if watched == ids.fleet || (rule.is_some() && trigger.subject.is_zero()) {
                    trigger.maxFirings = 0;
                    trigger.maxPending = 0;
                }
            }
            Kind::Geofence | Kind::Colocated => {
                let points = if kind == Kind::Geofence { self.pick(&[1, 1, 1, 3, 4, 7, 16]) } else { 0 };
                trigger.area = (0..points).map(|_| self.point(if points == 1 { 1 } else { 3 })).collect();
                trigger.radiusMeters = if points > 1 { 0 } else { self.pick(&[25, 40, 70]) };
                trigger.hysteresis = U256::from(self.pick(&[0, 0, 7, 30]));
                // The order of the instances that one position meets is unspecified too.
                if kind == Kind::Colocated && watched == ids.fleet {
                    trigger.maxFirings = 0;
                    trigger.maxPending = 0;
                }
            }
            _ => {}
        }
        trigger
    }

    /// Sets the limit of a trigger on numbers, and returns the rule that produces them.
    fn condition(&mut self, trigger: &mut Trigger) -> Rule {
        use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
        trigger.comparison = self.pick(&[Less, LessOrEqual, Equal, NotEqual, GreaterOrEqual, Greater, Greater]);
        let rule = self.pick(&[[Rule::Temperature; 8].as_slice(), &[Rule::Door, Rule::Door, Rule::Label]].concat());
        let rule = if rule == Rule::Label && !self.ids.is_version_3 { Rule::Door } else { rule };
        let (threshold, exponent) = match rule {
            Rule::Temperature => self.pick(&[(8, 0), (80, -1), (800, -2), (8_000, -3), (7_999, -3), (1, 1), (-1, 0)]),
            _ => self.pick(&[(0, 0), (1, 0), (5, -1)]),
        };
        trigger.threshold = I256::unchecked_from(threshold);
        trigger.exponent = exponent;
        trigger.hysteresis = U256::from(self.pick(&[0, 0, 1, 1, 10, 100]));
        rule
    }

    /// Returns a position at most `reach` steps from the site. A step to the north is 22 meters.
    fn point(&mut self, reach: i64) -> I256 {
        let mut step = || self.rng.random_range(-reach..=reach) * 2_000;
        let latitude = self.site.latitude + step();
        let longitude = self.site.longitude + step();
        Point { latitude, longitude: (longitude + 1_800_000_000) % 3_600_000_000 - 1_800_000_000 }.pack()
    }

    fn device(&mut self, watched: B256) -> B256 {
        let [first, second] = self.ids.instances;
        if watched == self.ids.fleet { self.pick(&[first, first, second]) } else { watched }
    }

    fn empty_message(&self, thing: B256, content: Content) -> Message {
        Message { thing, content, trust: TrustLevel::Gateway, time_ms: self.clock_ms, readings: Vec::new() }
    }

    /// Returns a message that is likely to concern the trigger.
    fn message(&mut self, trigger: &Trigger, watched: B256) -> Message {
        let mut thing = self.device(watched);
        let mut other = PALLET;
        if !trigger.otherThing.is_zero() {
            (thing, other) = self.pick(&[(thing, trigger.otherThing), (trigger.otherThing, thing)]);
        }
        if self.chance(6) {
            let content = self.pick(&[Content::Unmapped, Content::DeathCertificate]);
            return self.empty_message(thing, content);
        }
        let earlier = self.steps.iter().rev().find_map(|step| match step {
            Step::Arrive(message) => Some(message.clone()),
            _ => None,
        });
        if let Some(duplicate) = earlier.filter(|_| self.chance(10)) {
            return Message { time_ms: self.clock_ms, ..duplicate };
        }
        let rule = match Rule::ALL.into_iter().find(|rule| rule.property() == trigger.property) {
            _ if self.chance(8) => self.pick(&Rule::ALL),
            _ if matches!(trigger.kind, Kind::Geofence | Kind::Colocated) => Rule::Position,
            Some(Rule::Temperature) | None => {
                self.pick(&[Rule::Temperature, Rule::Temperature, Rule::PlainTemperature])
            }
            Some(rule) => rule,
        };
        let value = match rule {
            Rule::Position => self.point(3),
            Rule::Door => I256::unchecked_from(self.pick(&[0, 1])),
            Rule::Label => I256::ZERO,
            _ => I256::unchecked_from(self.pick(&[-200, -100, 700, 790, 799, 800, 800, 810, 900, 1_000, 1_200, 2_000])),
        };
        let timestamp_ms = match self.rng.random_range(0..100) {
            0..3 => 5_000,
            3..6 => self.clock_ms + 7_200_000,
            6..8 => self.clock_ms + 1_000_000,
            8..10 => self.clock_ms + 2_000,
            10..42 => self.clock_ms - self.rng.random_range(1..=16) * 1_000,
            _ => self.clock_ms,
        };
        let subject = if self.chance(if trigger.kind == Kind::Encountered { 85 } else { 20 }) { other } else { thing };
        let timestamp_ms = (rule != Rule::PlainTemperature).then_some(timestamp_ms);
        let mapping = self.ids.mappings[usize::from(self.chance(15))];
        let signs = thing == self.ids.things[0] && self.chance(if trigger.minTrustLevel as u8 > 1 { 75 } else { 3 });
        let may_lag = watched == self.ids.fleet && rule == Rule::PlainTemperature;
        let lag_ms = if may_lag { self.pick(&[0, 0, 1_000, 3_000]) } else { 0 };
        Message {
            time_ms: self.clock_ms - lag_ms,
            trust: if signs { TrustLevel::Device } else { TrustLevel::Gateway },
            readings: vec![Reading { rule, subject, value, timestamp_ms }],
            ..self.empty_message(thing, Content::Mapped(mapping))
        }
    }

    fn intervention(&mut self, index: usize, trigger: &Trigger) -> Step {
        let instance = self.device(self.ids.fleet);
        let may_watch = self.chance(40);
        let intervention = match self.rng.random_range(0..20) {
            _ if trigger.thing.is_zero() => Intervention::Restore(index),
            0..6 if self.ids.is_version_3 => Intervention::Drain(index),
            0..8 => Intervention::Revoke(index),
            8 => Intervention::Delete(index),
            9..12 if trigger.thing == self.ids.fleet => {
                Intervention::GrantOnInstance { trigger: index, instance, may_watch }
            }
            9..12 => Intervention::Reconfigure(self.ids.things[usize::from(may_watch)]),
            _ => Intervention::Restore(index),
        };
        // It is unspecified exactly when a Silence timer is checked, so a message has to reveal the lack of funds.
        let needs_message = trigger.kind == Kind::Silence && matches!(intervention, Intervention::Drain(_));
        let thing = self.device(trigger.thing);
        Step::Intervene(intervention, needs_message.then(|| self.empty_message(thing, Content::Unmapped)))
    }

    /// Splits the history at random, anywhere from one reading per block to one burst after an outage.
    pub fn split(&mut self) -> Vec<Operation> {
        let pace = self.pick(&[0, 15, 50, 100]);
        let merging = self.pick(&[0, 70, 100, 100]);
        let mut split = Split { operations: vec![Operation::NextBlock(0)], held: Vec::new(), block: START, now: START };
        for step in self.steps.clone() {
            match step {
                Step::WaitUntil(time_ms) => split.now = time_ms / 1_000,
                Step::Arrive(message) => split.hold(message, self.chance(merging)),
                Step::Intervene(intervention, message) => {
                    split.flush();
                    split.operations.push(Operation::Intervene(intervention));
                    split.operations.extend(message.map(|message| Operation::Publish(vec![message])));
                }
            }
            if self.chance(pace) {
                split.flush();
                if self.chance(30) {
                    split.operations.push(Operation::NextBlock(0));
                }
            }
        }
        split.flush();
        split.operations.extend([Operation::NextBlock(10), Operation::NextBlock(0)]);
        split.operations
    }
}

/// A gateway that holds messages back and merges them.
struct Split {
    operations: Vec<Operation>,
    held: Vec<Message>,
    /// The time of the current block.
    block: u64,
    now: u64,
}

impl Split {
    /// Holds a message, or appends its reading to the previous one if that changes no reading's time or order.
    fn hold(&mut self, message: Message, merge: bool) {
        if let (true, Some(last), [reading]) = (merge, self.held.last_mut(), &message.readings[..])
            && (last.thing, last.content, last.trust) == (message.thing, message.content, message.trust)
            && last.readings.iter().all(|earlier| {
                let has_own_time = earlier.timestamp_ms.is_some_and(|time| time.abs_diff(last.time_ms) < 60_000);
                earlier.rule <= reading.rule && (has_own_time || last.time_ms == message.time_ms)
            })
        {
            last.readings.push(*reading);
            last.time_ms = message.time_ms;
        } else {
            self.held.push(message);
        }
    }

    /// Sends the held messages in one transaction, in a block with the current time.
    fn flush(&mut self) {
        if self.now > self.block {
            self.operations.push(Operation::NextBlock(self.now - self.block));
            self.block = self.now;
        }
        if !self.held.is_empty() {
            self.operations.push(Operation::Publish(std::mem::take(&mut self.held)));
        }
    }
}

pub fn blank(kind: Kind) -> Trigger {
    Trigger {
        kind,
        thing: B256::ZERO,
        otherThing: B256::ZERO,
        subject: B256::ZERO,
        model: B256::ZERO,
        property: B256::ZERO,
        mappingId: B256::ZERO,
        minTrustLevel: TrustLevel::None,
        startTime: 0,
        endTime: 0,
        comparison: Comparison::Less,
        threshold: I256::ZERO,
        exponent: 0,
        hysteresis: U256::ZERO,
        minReadings: 0,
        duration: 0,
        interval: 0,
        radiusMeters: 0,
        area: Vec::new(),
        maxFirings: 0,
        maxPending: 0,
        action: FixedBytes([1, 2, 3, 4]),
        actionGas: 50_000,
        // With a higher cap, what a notice leaves of its deposit could pay for another call of a drained trigger.
        maxFeePerGas: BASE_FEE.into(),
    }
}
