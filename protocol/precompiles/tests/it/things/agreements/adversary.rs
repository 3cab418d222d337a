//! Random games against a party that is also a member's admin, the deployer and a validator, and that can halt the chain.
//!
//! `GAMES` sets the number of games, and `SEED` the first one.
use super::*;
use pervade_precompiles::governance::permissions_at;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// The number of blocks within which every outcome must be final.
const BLOCKS_MAX: u32 = 1_000;
/// The number of blocks that a late arbiter misses, which is enough for a challenge to become a dispute.
const ABSENT_BLOCKS: u32 = 200;
const CUSTOMER_MEMBER: u32 = 2;
const ACCOMPLICE_MEMBER: u32 = 4;

/// A safeguard that a game can defeat from the outside, to show that the adversary then wins.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Safeguard {
    /// Without it, the clock of deadlines keeps running while no one can act.
    Uptime,
    /// Without it, a censor's blocks count like those of all validators.
    HonestProposer,
    /// Without it, the outcome has only what both parties have stated.
    Arbiter,
    /// Without it, the terms have no key.
    PinnedKey,
    /// Without it, the tally of a public device has every sequence number from the start.
    Sequences,
    /// Without it, the thing lists no measurement while its key is being replaced.
    Lock,
    /// Without it, a measurement runs although its customer has not confirmed it.
    Confirmation,
    /// Without it, a measurement has no deposit for the arbiter's gas.
    Deposit,
    /// Without it, a public measurement counts no message once its contract is revoked, like a suspended trigger.
    Irrevocability,
    /// Without it, a batch is no evidence once the customer's challenge of it has become a dispute.
    DisputedEvidence,
    /// Without it, a supplier that deploys the contract names a member of its choice to speak for the customer.
    DerivedMembers,
}

/// A funded trip that each game starts from, with everything that the tracker can sign on it.
struct World {
    start: Trip,
    trip: Trip,
    /// The messages, by whether they are warm and whether they are from the destination.
    signed: [[Vec<Message>; 2]; 2],
    /// A perfect trip, signed with the key of `forger`.
    forged: Vec<Message>,
    forger: IThings::rotateKeyCall,
}

/// Stores a word at an offset from the entry of a mapping of the Things precompile, and returns the previous one.
fn overwrite(trip: &mut Trip, (key, mapping): (B256, u64), offset: u64, word: U256) -> U256 {
    let slot = U256::from_be_bytes(keccak256((key, mapping).abi_encode()).0) + U256::from(offset);
    let before = trip.harness.as_protocol(THINGS_ADDRESS, |frame| frame.load(THINGS_ADDRESS, slot)).unwrap();
    trip.harness.as_protocol(THINGS_ADDRESS, |frame| frame.store(THINGS_ADDRESS, slot, word)).unwrap();
    before
}

/// Submits messages, which the measurement misses if it depends on a permission that its contract has lost.
fn submit(trip: &mut Trip, without: Option<Safeguard>, messages: &[Message]) -> Result<(), Failure> {
    let (escrow, number, entry) = (trip.escrow, trip.harness.block().0, (trip.terms.thing, 0));
    let is_suspended = (without, trip.visibility) == (Some(Safeguard::Irrevocability), Public)
        && trip.harness.as_protocol(GOVERNANCE_ADDRESS, |frame| permissions_at(frame, escrow, number)).unwrap() == 0;
    let listed = is_suspended.then(|| overwrite(trip, entry, 21, U256::ZERO));
    let result = trip.submit(messages);
    if let Some(count) = listed {
        overwrite(trip, entry, 21, count);
    }
    result
}

impl World {
    fn new(is_public: bool, has_destination: bool, deployer: Address, without: Option<Safeguard>) -> Self {
        let [mut start, trip] = [(); 2].map(|()| {
            let mut trip = Trip::new(if is_public { Public } else { Private });
            let destination = I256::from_raw(U256::from(600_000_000) << 128 | U256::from(100_000_000));
            trip.terms.destination.extend(has_destination.then_some(destination));
            if without == Some(Safeguard::PinnedKey) {
                trip.terms.key.clear();
            }
            trip.offer(deployer).unwrap();
            trip.accept();
            trip.pay(CUSTOMER, PRICE + FEE, &Agreement::fundCall {}).unwrap();
            trip
        });
        for word in (0..2).filter(|_| without == Some(Safeguard::Sequences)) {
            overwrite(&mut start, (B256::with_last_byte(1), 39), 6 + (1 << 32) + word, U256::MAX);
        }
        if without == Some(Safeguard::DerivedMembers) && deployer == SUPPLIER && !is_public {
            let entry = (B256::with_last_byte(1), 39);
            let members = overwrite(&mut start, entry, 2, U256::ZERO);
            overwrite(&mut start, entry, 2, members ^ U256::from(u64::from(CUSTOMER_MEMBER ^ ACCOMPLICE_MEMBER) << 32));
        }
        let all: Vec<_> = (0..READINGS).collect();
        let signed = [&[][..], &all].map(|warm| [READINGS, 0].map(|arrival| trip.messages(warm, arrival)));
        start.tracker = Device::new(6);
        let forger =
            IThings::rotateKeyCall { thing: trip.terms.thing, keyType: trip.terms.keyType, key: start.tracker.key() };
        Self { forged: start.messages(&[], 0), start, trip, signed, forger }
    }

    fn reset(&mut self) {
        let (start, current) = (&self.start.harness.evm.ctx, &mut self.trip.harness.evm.ctx);
        current.journaled_state.database.clone_from(&start.journaled_state.database);
        current.block.clone_from(&start.block);
        self.trip.batches.clear();
        self.trip.gifts = U256::ZERO;
    }
}

struct Game<'a> {
    world: &'a mut World,
    without: Option<Safeguard>,
    random: StdRng,
    hostile: Address,
    messages: Vec<Message>,
    /// The number of messages that the supplier's gateway has submitted, or `None` if it is switched off.
    submitted: Option<usize>,
    /// The batches that a hostile supplier keeps from the customer, and those that it also keeps from the arbiter.
    withheld: [BTreeSet<u64>; 2],
    /// The further measurements that a hostile supplier has started.
    decoys: Vec<u64>,
}

impl Game<'_> {
    /// Makes one hostile move, which may well revert.
    fn attack(&mut self) {
        let (taken, hostile) = (self.taken(), self.hostile);
        let (World { trip, forged, forger, .. }, random) = (&mut *self.world, &mut self.random);
        let _ = match random.random_range(0..12) {
            0 => {
                let mut lie = statement(random.random_range(0..=SLOTS) * SLOT);
                lie.statement.arrivalTime = *[0, BEGIN, u64::MAX].choose(random).unwrap();
                if random.random_ratio(1, 4) {
                    let progress = trip.progress();
                    lie.statement = if hostile == SUPPLIER { progress.customer } else { progress.supplier }.statement;
                }
                let _ = trip.things(ACCOMPLICE, &lie);
                trip.things(hostile, &lie)
            }
            // Anyone who has seen a public message can submit it.
            1 | 2 if hostile == SUPPLIER || trip.visibility == Public => {
                let messages: Vec<_> =
                    self.messages[..taken].iter().filter(|_| random.random_ratio(1, 3)).cloned().collect();
                submit(trip, self.without, &messages).map(|()| {
                    for withheld in &mut self.withheld[..random.random_range(0..8usize).saturating_sub(5)] {
                        withheld.insert(trip.batches.len() as u64);
                    }
                })
            }
            3 if hostile == SUPPLIER => {
                let entry = (trip.terms.thing, 0);
                let listed = (self.without == Some(Safeguard::Lock)).then(|| overwrite(trip, entry, 21, U256::ZERO));
                if trip.things(hostile, forger).is_ok() {
                    self.messages.clone_from(forged);
                }
                if let Some(count) = listed {
                    overwrite(trip, entry, 21, count);
                }
                Ok(())
            }
            3 if trip.visibility == Private => {
                let (stream, batch) = (trip.terms.thing, random.random_range(0..=trip.batches.len() as u64));
                let _ = trip.things(hostile, &IPrivateStreams::challengeCall { stream, batch, device: B256::ZERO });
                trip.things(hostile, &IPrivateStreams::declareDisputeCall { stream, member: CUSTOMER_MEMBER, batch })
            }
            4 if hostile == SUPPLIER && trip.visibility == Private && self.decoys.len() < 2 => self.add_decoy(),
            _ => moves::call_any(trip, random, hostile),
        };
    }

    /// Starts a measurement that names the honest customer or an accomplice.
    fn add_decoy(&mut self) -> Result<(), Failure> {
        let (trip, customer) = (&mut self.world.trip, if self.random.random() { CUSTOMER } else { ACCOMPLICE });
        let terms = MeasurementTerms { customer, ..trip.terms.clone() };
        let measurement = send(&mut trip.harness, SUPPLIER, &abi::createMeasurementCall { terms })?;
        trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement })?;
        self.decoys.push(measurement);
        let removed: U256 = match self.without {
            Some(Safeguard::Confirmation) => U256::ONE << 96,
            Some(Safeguard::Deposit) => U256::MAX << 128,
            _ => U256::ZERO,
        };
        let entry = (B256::from(U256::from(measurement)), 39);
        let members = overwrite(trip, entry, 2, U256::ZERO);
        overwrite(trip, entry, 2, members & !removed);
        trip.confirm(SUPPLIER, measurement).or_else(|_| trip.confirm(ACCOMPLICE, measurement))
    }

    /// Returns the account whose node has to work on a decoy without consent or pay. Enough of them would exhaust it.
    fn victim_of_decoys(&mut self) -> Option<Address> {
        let trip = &mut self.world.trip;
        for &measurement in &self.decoys {
            let state = |exposed| abi::submitStatementCall { measurement, ..statement(exposed) };
            if trip.things(CUSTOMER, &state(0)).is_ok() {
                return Some(CUSTOMER);
            }
            let _ = (trip.things(SUPPLIER, &state(0)), trip.things(ACCOMPLICE, &state(SLOT)));
            let is_due = matches!(trip.progress_of(measurement).stage, Stage::Collecting | Stage::Ruling);
            if self.random.random() {
                let _ = trip.things(SUPPLIER, &abi::cancelMeasurementCall { measurement });
            }
            if is_due && !trip.is_ruling_paid(&state(0)) {
                return Some(ARBITER);
            }
        }
        None
    }

    /// Returns the number of readings that the tracker has taken.
    fn taken(&self) -> usize {
        ((self.world.trip.now() + SLOT / 2 - time_of(0)) / (SLOT / 2)).min(READINGS) as usize
    }

    /// Does what the gateway, the node of the honest party and that of the arbiter do. Returns whether it is all over.
    fn follow_protocol(&mut self, has_arbiter: bool) -> bool {
        let (taken, trip) = (self.taken(), &mut self.world.trip);
        if let Some(submitted) = self.submitted.filter(|submitted| *submitted < taken) {
            let result = submit(trip, self.without, &self.messages[submitted..taken]);
            assert!(result.is_ok() || self.hostile == SUPPLIER, "the customer has stopped the gateway: {result:?}");
            self.submitted = Some(taken);
        }
        if trip.now() < END {
            return false;
        }
        let progress = trip.progress();
        let (honest, part) =
            if self.hostile == CUSTOMER { (SUPPLIER, &progress.supplier) } else { (CUSTOMER, &progress.customer) };
        let [party_has_all, arbiter_has_all] =
            self.withheld.each_ref().map(|it| it.range(..=progress.lastBatch).next().is_none());
        let can_state = party_has_all && !part.hasStated && part.member != ACCOMPLICE_MEMBER;
        match progress.stage {
            Stage::Stating | Stage::Collecting | Stage::Ruling if can_state => {
                trip.state_from(honest, |_| true);
            }
            _ if !has_arbiter => {}
            Stage::Collecting if self.without == Some(Safeguard::Arbiter) => {
                let (supplier, customer) = (&progress.supplier, &progress.customer);
                let exposed = supplier.statement.exposedSeconds.min(customer.statement.exposedSeconds);
                let mut both = statement(if supplier.hasStated && customer.hasStated { exposed } else { SLOTS * SLOT });
                both.statement.arrivalTime = part.statement.arrivalTime;
                trip.things(ARBITER, &both).unwrap();
            }
            Stage::Collecting if !arbiter_has_all => {}
            Stage::Collecting | Stage::Ruling => {
                let stream = trip.terms.thing;
                for batch in (1..=progress.lastBatch).filter(|_| self.without == Some(Safeguard::DisputedEvidence)) {
                    let is_void = trip.harness.as_protocol(THINGS_ADDRESS, |frame| {
                        things::private::is_disputed(frame, stream, CUSTOMER_MEMBER, batch)
                    });
                    self.withheld[1].extend(is_void.unwrap().then_some(batch));
                }
                trip.state_from(ARBITER, |batch| !self.withheld[1].contains(&batch));
            }
            _ => {}
        }
        matches!(progress.stage, Stage::Final | Stage::Canceled)
    }

    fn run(&mut self) {
        // On a slow chain, every block is late.
        let (mut halts, pace) = if self.random.random_ratio(1, 16) { (0, 20..30) } else { (2, 0..10) };
        let (mut censored, mut reconnecting, activity) = (0u8, 0u8, self.random.random_range(0.0..1.0));
        let absence = if self.random.random_ratio(1, 12) { ABSENT_BLOCKS } else { 0 };
        for block in 0..BLOCKS_MAX {
            let (trip, mut seconds) = (&mut self.world.trip, self.random.random_range(pace.clone()));
            if halts > 0 && self.random.random_ratio(1, 20) {
                (halts, seconds, reconnecting) = (halts - 1, self.random.random_range(40..100), 3);
                while self.without == Some(Safeguard::Uptime) && seconds > 5 {
                    trip.block(5);
                    seconds -= 5;
                }
            }
            let is_censor = censored > 0 && self.without != Some(Safeguard::HonestProposer);
            trip.block_of(validator(if is_censor { 0 } else { self.random.random_range(1..4) }), seconds);
            for is_before in [true, false] {
                if self.random.random_bool(activity) {
                    self.attack();
                }
                if is_before && censored == 0 && reconnecting == 0 && self.follow_protocol(block >= absence) {
                    return;
                }
            }
            reconnecting = reconnecting.saturating_sub(1);
            censored = censored.checked_sub(1).unwrap_or_else(|| if self.random.random_ratio(1, 6) { 10 } else { 0 });
        }
        panic!("the outcome is not final: {:?}", self.world.trip.progress());
    }
}

/// Returns what the terms owe the supplier, straight from the true readings.
fn owed(warm: &[u64], arrival: Option<u64>) -> u64 {
    let end = match arrival.map(time_of) {
        Some(time) if time >= END => return 0,
        time => time.unwrap_or(END),
    };
    let starts = (0..SLOTS).map(|slot| BEGIN + slot * SLOT).filter(|start| start + SLOT <= end);
    PRICE
        - SLOT
            * starts.filter(|start| warm.iter().any(|index| (*start..start + SLOT).contains(&time_of(*index)))).count()
                as u64
}

/// The worlds by whether they are public, whether they have a destination, and their hostile party.
type Worlds = BTreeMap<(bool, bool, Address), World>;

/// Plays a game, and returns the honest party if it has received less than it is owed, or the victim of a decoy.
fn play(worlds: &mut Worlds, without: Option<Safeguard>, seed: u64) -> Option<Address> {
    let mut random = StdRng::seed_from_u64(seed);
    let (hostile, honest) = if random.random() { (SUPPLIER, CUSTOMER) } else { (CUSTOMER, SUPPLIER) };
    let warm: Vec<_> = (0..READINGS).filter(|_| random.random_ratio(1, 6)).collect();
    let arrival = random.random::<bool>().then(|| random.random_range(2..=READINGS));
    let key = (random.random(), arrival.is_some(), hostile);
    let world = worlds.entry(key).or_insert_with(|| World::new(key.0, key.1, hostile, without));
    world.reset();
    let reading = |index: u64| {
        let (is_warm, has_arrived) = (warm.contains(&index), index >= arrival.unwrap_or(READINGS));
        let mut message = world.signed[usize::from(is_warm)][usize::from(has_arrived)][index as usize].clone();
        match (is_warm && hostile == SUPPLIER).then(|| random.random_range(0..5)) {
            Some(0) => message.payload = r#"{"t":4,"lat":60,"lon":10}"#.into(),
            Some(1) => message.mappingId = B256::ZERO,
            Some(2) => message = world.signed[usize::from(warm.contains(&0))][0][0].clone(),
            Some(3) => message = world.forged[index as usize].clone(),
            _ => {}
        }
        message
    };
    let messages = (0..READINGS).map(reading).collect();
    let submitted = (hostile == CUSTOMER || random.random()).then_some(0);
    let mut game =
        Game { world, without, random, hostile, messages, submitted, withheld: Default::default(), decoys: Vec::new() };
    game.run();
    (0..4).for_each(|_| game.attack());
    let (trip, owed) = (&mut game.world.trip, owed(&warm, arrival));
    let [_, received, _] = [hostile, honest, ARBITER].map(|account| trip.withdraw(account));
    assert_eq!(trip.harness.balance(trip.escrow), trip.gifts, "funds stay locked");
    (received < FEE + if honest == SUPPLIER { owed } else { PRICE - owed })
        .then_some(honest)
        .or_else(|| game.victim_of_decoys())
}

fn seeds() -> Range<u64> {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    number("SEED", 0)..number("SEED", 0) + number("GAMES", 1_000)
}

/// Plays every `step`th seed, on all cores. Each thread has a state of its own, and `is_fair` plays one game.
pub(super) fn play_all<S: Default>(step: usize, is_fair: fn(&mut S, u64) -> bool) {
    let threads = std::thread::available_parallelism().unwrap().get();
    let share = |first| {
        let mut state = S::default();
        for seed in seeds().step_by(step).skip(first).step_by(threads) {
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| is_fair(&mut state, seed)));
            assert_eq!(outcome.ok(), Some(true), "SEED={seed}");
        }
    };
    std::thread::scope(|scope| (0..threads).for_each(|first| drop(scope.spawn(move || share(first)))));
}

#[test]
fn the_honest_party_never_gets_less_than_it_is_owed() {
    play_all::<Worlds>(1, |worlds, seed| play(worlds, None, seed).is_none());
}

#[test]
fn the_adversary_wins_without_any_one_safeguard() {
    use Safeguard::*;
    let of_supplier =
        [Uptime, HonestProposer, Arbiter, Irrevocability, DisputedEvidence].map(|safeguard| (safeguard, SUPPLIER));
    let of_customer =
        [Arbiter, PinnedKey, Sequences, Lock, Confirmation, DerivedMembers].map(|safeguard| (safeguard, CUSTOMER));
    for (safeguard, victim) in of_supplier.into_iter().chain(of_customer).chain([(Deposit, ARBITER)]) {
        let mut worlds = Worlds::new();
        let seed = (0..3_000).find(|seed| play(&mut worlds, Some(safeguard), *seed) == Some(victim));
        println!(
            "{safeguard:?}: {victim} loses game {}",
            seed.unwrap_or_else(|| panic!("no game needs {safeguard:?}"))
        );
    }
}
