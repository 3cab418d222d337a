//! Checks in random histories that a contract is handed what it watches exactly once, and in order.
//!
//! The model knows nothing of queues, funds or blocks. It turns the published messages into one list of firings.
use super::{recording::*, *};
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::collections::{BTreeMap, BTreeSet};

const LIMIT: i64 = 8;
// The triggers of `CONTRACT` by their IDs. `OTHER_CONTRACT` has trigger 4, which is like the first.
const EACH: u64 = 1;
const HOT: u64 = 2;
const COOL: u64 = 3;
const WHOLE: u64 = 5;

/// What a contract can tell of a firing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    trigger: u64,
    number: u64,
    device: B256,
    time_ms: u64,
    degrees: i64,
    is_late: bool,
}

impl Event {
    fn of(trigger: U256, firing: &Firing, value: I256) -> Self {
        let Firing { number, thing: device, timeMs: time_ms, late: is_late, .. } = *firing;
        Self { trigger: trigger.to(), number, device, time_ms, degrees: value.as_i64() / 100, is_late }
    }
}

#[derive(Default)]
struct Model {
    newest: BTreeMap<B256, u64>,
    /// The side of the limit of each device's newest reading, where `true` is hot.
    is_hot: BTreeMap<B256, bool>,
    numbers: BTreeMap<u64, u64>,
    events: Vec<Event>,
}

impl Model {
    fn publish(&mut self, readings: &[(B256, u64, i64)], has_whole: bool) {
        let mut fired_late = BTreeSet::new();
        for &(device, second, degrees) in readings {
            let newest = self.newest.entry(device).or_default();
            let is_late = second < *newest;
            *newest = second.max(*newest);

            let is_hot = degrees > LIMIT;
            let crosses = match is_late {
                true => fired_late.insert((device, is_hot)),
                false => self.is_hot.insert(device, is_hot) != Some(is_hot),
            };
            let limit = crosses.then_some(if is_hot { HOT } else { COOL });
            for trigger in [Some(EACH), limit, has_whole.then_some(WHOLE)].into_iter().flatten() {
                let number = self.numbers.entry(trigger).or_default();
                *number += 1;
                self.events.push(Event { trigger, number: *number, device, time_ms: ms(second), degrees, is_late });
            }
        }
    }
}

struct History {
    world: World,
    random: StdRng,
    fleet: B256,
    devices: [B256; 2],
    /// Whether the chain has version 4's functions.
    is_current: bool,
    model: Model,
    second: u64,
    /// The readings that their devices have taken, but not sent.
    withheld: Vec<(B256, u64, i64)>,
    /// The firings of `CONTRACT` in the order of their first calls, without the values of whole messages.
    attempts: Vec<Event>,
    accepted: Vec<Event>,
    skipped: BTreeSet<(u64, u64)>,
    has_failures: bool,
    /// The firings that `OTHER_CONTRACT` has accepted or failed.
    other_calls: u64,
}

impl History {
    fn new(seed: u64, version: ProtocolVersion) -> Self {
        let mut world = World::recording(version);
        let (fleet, devices) = world.fleet();
        world.grant(fleet, OTHER_CONTRACT, WATCH);
        let binding =
            IThings::grantBindingCall { thing: fleet, consumer: CONTRACT, operations: WATCH, expiry: u64::MAX };
        world.send(OWNER, &binding);

        let on_fleet = |kind| Trigger { thing: fleet, hysteresis: U256::ZERO, ..world.on_temperature(kind) };
        let each = on_fleet(TriggerKind::Published);
        let hot = on_fleet(TriggerKind::Threshold);
        let cool = Trigger { comparison: IThings::Comparison::LessOrEqual, ..hot.clone() };
        for trigger in [each.clone(), hot, cool] {
            world.create(trigger);
        }
        world.send(OTHER_CONTRACT, &IThings::createTriggerCall { trigger: each });
        let is_current = version != ProtocolVersion::V3;
        if is_current {
            world.watch_messages(fleet);
        }
        world.fail_for(None);
        Self {
            world,
            random: StdRng::seed_from_u64(seed),
            fleet,
            devices,
            is_current,
            model: Model::default(),
            second: 0,
            withheld: Vec::new(),
            attempts: Vec::new(),
            accepted: Vec::new(),
            skipped: BTreeSet::new(),
            has_failures: false,
            other_calls: 0,
        }
    }

    fn measure(&mut self, count: usize) -> Vec<(B256, u64, i64)> {
        let measure = |_| {
            self.second += 1;
            (*self.devices.choose(&mut self.random).unwrap(), self.second, self.random.random_range(-2..20))
        };
        (0..count).map(measure).collect()
    }

    /// Publishes as a gateway does, which halves a batch that fails. Some senders leave little gas to spare.
    fn publish(&mut self, readings: &[(B256, u64, i64)]) {
        if readings.is_empty() {
            return;
        }
        let world = &mut self.world;
        let messages =
            readings.iter().map(|&(device, second, degrees)| world.temperatures(device, device, &[(second, degrees)]));
        let batch = IThings::publishBatchCall { messages: messages.collect() };
        let usual = world.harness.gas_limit;
        if self.random.random_ratio(1, 4) {
            world.harness.gas_limit = 150_000 + 20_000 * readings.len() as u64;
        }
        let result = world.try_send(RELAYER, &batch);
        world.harness.gas_limit = usual;

        if let Ok(codes) = result {
            assert!(codes.iter().all(|code| *code == 0), "{codes:?}");
            return self.model.publish(readings, self.is_current);
        }
        assert!(readings.len() > 1, "a trigger has made a single message fail");
        let (first, second) = readings.split_at(readings.len() / 2);
        self.publish(first);
        self.publish(second);
    }

    /// Publishes a burst for which the other contract's triggers alone need more than one transaction's gas.
    fn flood(&mut self) {
        let trigger = Trigger { thing: self.fleet, ..self.world.on_thing(TriggerKind::Published) };
        let create = IThings::createMessageTriggerCall { trigger };
        let ids = Vec::from_iter((0..64).map_while(|_| self.world.try_send(OTHER_CONTRACT, &create).ok()));
        let readings = self.measure(80);
        self.publish(&readings);
        for id in ids {
            self.world.send(OTHER_CONTRACT, &IThings::deleteTriggerCall { triggerId: id });
        }
    }

    /// Runs a block with room for this many calls, and returns how many it has made.
    fn block(&mut self, room: u64, seconds: u64) -> usize {
        self.world.harness.system_gas = room * 624_000;
        let logs = self.world.harness.run_scheduled_calls();
        self.world.harness.start_block(seconds);

        let made = events::<IThings::Triggered>(&logs);
        for call in made.iter().filter(|call| call.firing.number != 0) {
            let event = Event::of(call.triggerId, &call.firing, call.firing.value);
            if event.trigger == 4 {
                self.other_calls += 1;
            } else if !self.attempts.iter().rev().any(|seen| *seen == event) {
                self.attempts.push(event);
            }
            self.has_failures |= !call.succeeded;
        }
        for call in calls_in(&logs).into_iter().filter(|call| call.contract == CONTRACT && call.firing.number != 0) {
            let value = call.message.map_or(call.firing.value, |message| message.values[0].number);
            self.accepted.push(Event::of(call.trigger, &call.firing, value));
        }
        made.len()
    }

    /// Returns the trigger and number of each firing that has been called, but neither accepted nor skipped.
    fn failed(&self) -> Vec<(u64, u64)> {
        let accepted = BTreeSet::from_iter(self.accepted.iter().map(|event| (event.trigger, event.number)));
        let attempted = self.attempts.iter().map(|event| (event.trigger, event.number));
        attempted.filter(|key| !accepted.contains(key) && !self.skipped.contains(key)).collect()
    }

    fn retry(&mut self, (trigger, number): (u64, u64)) {
        // It fails if a retry is already queued.
        self.world.try_send(CONTRACT, &IThings::retryFiringCall { triggerId: U256::from(trigger), number }).ok();
    }

    fn act_as_hostile_owner(&mut self) {
        let thing = self.fleet;
        let world = &mut self.world;
        let revoke = IThings::grantCall { thing, consumer: CONTRACT, operations: 0, expiry: 0 };
        assert!(world.try_send(OWNER, &revoke).is_err());
        assert!(world.try_send(OWNER, &IThings::deleteTriggerCall { triggerId: U256::from(HOT) }).is_err());
        assert!(world.try_send(OWNER, &IThings::retireCall { thing: self.devices[0] }).is_err());
        assert!(world.try_send(OWNER, &IThings::skipFiringCall { triggerId: U256::from(WHOLE), number: 1 }).is_err());
        // The grant on the fleet overrules that on a device, whether or not the owner can change it.
        world.try_send(OWNER, &IThings::grantCall { thing: self.devices[0], ..revoke }).ok();
    }

    fn step(&mut self) {
        match self.random.random_range(0..20) {
            0..4 => {
                let count = *[1, 1, 2, 5, 40].choose(&mut self.random).unwrap();
                let readings = self.measure(count);
                self.publish(&readings);
            }
            4 if self.random.random_ratio(1, 50) => self.flood(),
            5 if self.random.random_ratio(1, 50) => {
                // The evaluation of this burst takes millions of gas on credit.
                self.world.leave_funds(0);
                let readings = self.measure(256);
                self.publish(&readings);
            }
            4 | 5 => {
                let count = self.random.random_range(1..8);
                let readings = self.measure(count);
                self.withheld.extend(readings);
            }
            6 => {
                let mut readings = if self.random.random() { self.measure(1) } else { Vec::new() };
                readings.append(&mut self.withheld);
                self.publish(&readings);
            }
            7 => {
                let free = self.world.balance(CONTRACT).0;
                self.world.leave_funds(free.min(self.random.random_range(0..3) * CALL_WEI));
            }
            8 => self.world.fund(CONTRACT, *[1, 3, 20, 10_000].choose(&mut self.random).unwrap() * CALL_WEI),
            9 => self.world.fail_for([Some(self.devices[0]), None].choose(&mut self.random).copied().flatten()),
            10 => {
                if let Some(key) = self.failed().choose(&mut self.random).copied() {
                    self.retry(key);
                }
            }
            11 => {
                if let Some((trigger, number)) = self.failed().choose(&mut self.random).copied()
                    && self
                        .world
                        .try_send(CONTRACT, &IThings::skipFiringCall { triggerId: U256::from(trigger), number })
                        .is_ok()
                {
                    self.skipped.insert((trigger, number));
                }
            }
            12 => self.act_as_hostile_owner(),
            13 => {
                // A trigger that the contract deletes leaves its entries among those of the others.
                let trigger = Trigger { startTime: 1, ..self.world.on_thing(TriggerKind::AtTime) };
                if let Ok(id) = self.world.try_send(CONTRACT, &IThings::createTriggerCall { trigger }) {
                    self.block(0, 0);
                    self.block(0, 0);
                    self.world.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: id });
                }
            }
            _ => {
                let room = *[1, 3, 1_000].choose(&mut self.random).unwrap();
                let seconds = *[0, 1, 30].choose(&mut self.random).unwrap();
                self.block(room, seconds);
            }
        }
    }

    /// Runs blocks until nothing is due.
    fn drain(&mut self) -> Result<(), String> {
        for _ in 0..1_000 {
            self.block(1_000, 0);
            if !self.world.harness.as_protocol(THINGS_ADDRESS, pervade_precompiles::things::is_due).unwrap() {
                return Ok(());
            }
        }
        Err("the queue never empties".into())
    }

    fn run(mut self) -> Result<(), String> {
        for _ in 0..self.random.random_range(10..40) {
            self.step();
        }
        self.drain()?;
        if self.other_calls != self.model.numbers.get(&EACH).copied().unwrap_or_default() {
            return Err("the troubles of one contract have held up the other".into());
        }

        // The contract is repaired and funded, and retries what has failed. Nobody resumes its triggers.
        self.world.fail_for(None);
        self.world.fund(CONTRACT, FUNDS);
        self.drain()?;
        self.failed().into_iter().for_each(|key| self.retry(key));
        self.drain()?;
        self.check()
    }

    fn check(&self) -> Result<(), String> {
        let compare = |what: &str, actual: Vec<Event>, expected: Vec<Event>| {
            let first =
                actual.iter().zip(&expected).position(|(a, b)| a != b).unwrap_or(actual.len().min(expected.len()));
            let difference = || format!("{what}: {:?} instead of {:?}", actual.get(first), expected.get(first));
            if actual == expected { Ok(()) } else { Err(difference()) }
        };
        let select =
            |events: &[Event], test: &dyn Fn(&Event) -> bool| Vec::from_iter(events.iter().copied().filter(test));
        let owed = select(&self.model.events, &|event| !self.skipped.contains(&(event.trigger, event.number)));
        let accepted = select(&self.accepted, &|event| event.trigger <= WHOLE);
        if !self.has_failures {
            return compare("the log of calls", accepted, owed);
        }

        // A failure lets other calls pass, but no later message of the same device.
        let is_plain = |event: &Event| event.trigger < WHOLE;
        compare("the first calls", select(&self.attempts, &is_plain), select(&self.model.events, &is_plain))?;
        for device in self.devices {
            let is_message = |event: &Event| event.trigger == WHOLE && event.device == device;
            compare("a device's messages", select(&accepted, &is_message), select(&owed, &is_message))?;
        }
        let [accepted, owed] = [accepted, owed].map(|mut events| {
            events.sort_unstable();
            events
        });
        compare("the accepted calls", accepted, owed)
    }
}

fn check(seeds: impl Iterator<Item = u64>) {
    for seed in seeds {
        let result = History::new(seed, ProtocolVersion::LATEST).run();
        assert_eq!(result, Ok(()), "seed {seed}; repeat it with `make test-triggers SEED={seed}`");
    }
}

#[test]
fn version_3_loses_or_reorders_firings_in_most_histories() {
    let failures = (0..20).filter(|seed| History::new(*seed, ProtocolVersion::V3).run().is_err()).count();
    assert!(failures > 10, "{failures}");
}

#[test]
fn long_contract_gets_each_firing_once_and_in_order() {
    check(0..300);
}

#[test]
fn slow_contract_gets_each_firing_once_and_in_order_in_a_hundred_thousand_histories() {
    if let Some(seed) = std::env::var("TRIGGER_SEED").ok().filter(|seed| !seed.is_empty()) {
        return check(std::iter::once(seed.parse().expect("the seed must be a number")));
    }
    let count = std::env::var("TRIGGER_HISTORIES").map_or(Ok(100_000), |count| count.parse());
    let count: u64 = count.expect("the count must be a number");
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for first in 0..threads as u64 {
            scope.spawn(move || check((first..count).step_by(threads)));
        }
    });
}
