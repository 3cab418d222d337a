//! Random games against a party that is also a member's admin, the deployer and a validator, and that can halt the chain.
//!
//! It calls every function that changes the state, with arguments that are derived from the signature. `GAMES` sets the
//! number of games.
use super::*;
use pervade_contracts::IGovernance;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::{collections::BTreeSet, sync::LazyLock};

/// The signatures with their precompile, or with `None` for the agreement. Measurements use nothing of the Contract
/// Database, and only mappings and models of Semantics, which never change.
static FUNCTIONS: LazyLock<Vec<(Option<Address>, String)>> = LazyLock::new(|| {
    let things = [IThings::abi::contract(), IPrivateStreams::abi::contract(), abi::abi::contract()];
    let mut all = Vec::new();
    for (to, abi) in
        things.map(|abi| (THINGS_ADDRESS, abi)).into_iter().chain([(GOVERNANCE_ADDRESS, IGovernance::abi::contract())])
    {
        let writing = abi.functions().filter(|function| function.state_mutability.as_json_str().ends_with("payable"));
        all.extend(writing.map(|function| (Some(to), function.signature())));
    }
    let sources = concat!(
        include_str!("../../../../../../contracts/Agreement.sol"),
        include_str!("../../../../../../contracts/examples/ColdChain.sol")
    );
    for declaration in sources.lines().filter_map(|line| line.strip_prefix("    function ")) {
        if !declaration.starts_with('_') && !declaration.contains(" view ") {
            let name = declaration.split_inclusive('(').next().unwrap();
            let known = Agreement::AgreementCalls::SIGNATURES.iter().find(|signature| signature.starts_with(name));
            all.push((None, known.unwrap_or_else(|| panic!("the bindings lack {declaration}")).to_string()));
        }
    }
    all
});

struct Game {
    trip: Trip,
    random: StdRng,
    hostile: Address,
    messages: Vec<Message>,
    /// The number of messages that an honest supplier has submitted.
    submitted: usize,
    /// The batches that a hostile supplier keeps from the customer, and those that it also keeps from the arbiter.
    withheld: [BTreeSet<u64>; 2],
}

impl Game {
    /// Encodes random values for a tuple type, and returns whether it is dynamic. Arrays and strings are empty.
    fn encode(&mut self, tuple: &str) -> (Vec<B256>, bool) {
        let mut depth = 0;
        let kinds = tuple[1..tuple.len() - 1].split_terminator(|character| {
            depth += i32::from(character == '(') - i32::from(character == ')');
            depth == 0 && character == ','
        });
        let fields: Vec<_> = kinds.map(|kind| self.value(kind)).collect();
        let size: usize = fields.iter().map(|(words, is_dynamic)| if *is_dynamic { 1 } else { words.len() }).sum();
        let (mut head, mut tail) = (Vec::new(), Vec::new());
        for (words, is_dynamic) in fields {
            if is_dynamic {
                head.push(U256::from(32 * (size + tail.len())).into());
                tail.extend(words);
            } else {
                head.extend(words);
            }
        }
        ([&head[..], &tail].concat(), !tail.is_empty())
    }

    fn value(&mut self, kind: &str) -> (Vec<B256>, bool) {
        let (trip, random) = (&self.trip, &mut self.random);
        let word = match kind {
            _ if kind.ends_with(']') || ["bytes", "string"].contains(&kind) => return (vec![B256::ZERO], true),
            _ if kind.starts_with('(') => return self.encode(kind),
            "address" => [trip.escrow, SUPPLIER, CUSTOMER, ARBITER, RELAYER].choose(random).unwrap().into_word(),
            "bytes32" => *[trip.terms.thing, trip.terms.thing, B256::ZERO].choose(random).unwrap(),
            "bool" | "uint8" => B256::with_last_byte(*[0, 1, 3, 8].choose(random).unwrap()),
            _ => U256::from(*[0, 0, 1, 1, 1, 2, PRICE, u32::MAX.into()].choose(random).unwrap()).into(),
        };
        (vec![word], false)
    }

    /// Makes one hostile move, which may well revert.
    fn attack(&mut self) {
        let mut messages = self.messages[..self.taken()].to_vec();
        let _ = match self.random.random_range(0..10) {
            0 => {
                let mut lie = statement(self.random.random_range(0..=SLOTS) * SLOT);
                lie.statement.arrivalTime = *[0, BEGIN, u64::MAX].choose(&mut self.random).unwrap();
                let copy =
                    abi::submitStatementCall { measurement: 1, statement: self.trip.progress().customer.statement };
                self.trip.things(self.hostile, if self.random.random_ratio(1, 4) { &copy } else { &lie })
            }
            // Anyone who has seen a public message can submit it.
            1 | 2 if self.hostile == SUPPLIER || self.trip.visibility == Public => {
                messages.retain(|_| self.random.random());
                self.trip.submit(&messages).map(|()| {
                    for withheld in &mut self.withheld[..self.random.random_range(0..8usize).saturating_sub(5)] {
                        withheld.insert(self.trip.batches.len() as u64);
                    }
                })
            }
            _ => {
                let (to, signature) = FUNCTIONS.choose(&mut self.random).unwrap();
                let arguments = self.encode(&signature[signature.find('(').unwrap()..]).0;
                let input = [&keccak256(signature)[..4], &arguments.concat()].concat();
                self.trip
                    .harness
                    .transact(self.hostile, to.unwrap_or(self.trip.escrow), U256::ZERO, input.into())
                    .map(drop)
            }
        };
    }

    /// Returns the number of readings that the tracker has taken.
    fn taken(&self) -> usize {
        (0..READINGS).filter(|index| time_of(*index) <= self.trip.now()).count()
    }

    /// Does what the nodes of the honest party and of the arbiter do.
    fn follow_protocol(&mut self) {
        let (taken, progress) = (self.taken(), self.trip.progress());
        if self.hostile == CUSTOMER && self.submitted < taken {
            self.trip.submit(&self.messages[self.submitted..taken]).unwrap();
            self.submitted = taken;
        }
        let (honest, part) =
            if self.hostile == CUSTOMER { (SUPPLIER, &progress.supplier) } else { (CUSTOMER, &progress.customer) };
        let [party_has_all, arbiter_has_all] =
            self.withheld.each_ref().map(|it| it.range(..=progress.lastBatch).next().is_none());
        if matches!(progress.stage, Stage::Stating | Stage::Collecting | Stage::Ruling)
            && party_has_all
            && !part.hasStated
        {
            self.trip.state_from(honest, |_| true);
        } else if progress.stage == Stage::Ruling || (progress.stage == Stage::Collecting && arbiter_has_all) {
            self.trip.state_from(ARBITER, |batch| !self.withheld[1].contains(&batch));
        }
    }

    fn run(&mut self) {
        let (mut halts, mut censored, mut reconnecting) = (2, 0u8, 0u8);
        let activity = self.random.random_range(0.0..1.0);
        while self.trip.progress().stage != Stage::Final {
            assert!(self.trip.now() < END + 2_000, "the outcome is not final: {:?}", self.trip.progress());
            let mut seconds = self.random.random_range(0..=9);
            if halts > 0 && self.random.random_ratio(1, 20) {
                (halts, seconds, reconnecting) = (halts - 1, self.random.random_range(40..200), 3);
            }
            let proposer = if censored > 0 { 0 } else { self.random.random_range(1..4) };
            self.trip.block_of(validator(proposer), seconds);
            for is_before in [true, false] {
                if self.random.random_bool(activity) {
                    self.attack();
                }
                if is_before && censored == 0 && reconnecting == 0 {
                    self.follow_protocol();
                }
            }
            reconnecting = reconnecting.saturating_sub(1);
            censored = censored.checked_sub(1).unwrap_or_else(|| if self.random.random_ratio(1, 6) { 10 } else { 0 });
        }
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

fn play(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let (hostile, honest) = if random.random() { (SUPPLIER, CUSTOMER) } else { (CUSTOMER, SUPPLIER) };
    let mut trip = Trip::new(if random.random() { Public } else { Private });
    let warm: Vec<_> = (0..READINGS).filter(|_| random.random_ratio(1, 6)).collect();
    let arrival = random.random::<bool>().then(|| random.random_range(2..=READINGS));
    trip.terms
        .destination
        .extend(arrival.map(|_| I256::from_raw(U256::from(600_000_000) << 128 | U256::from(100_000_000))));
    trip.offer(hostile).unwrap();
    trip.accept();
    trip.pay(CUSTOMER, PRICE + FEE, &Agreement::fundCall {}).unwrap();
    let mut messages = trip.messages(&warm, arrival.unwrap_or(READINGS));
    for index in warm.iter().map(|index| *index as usize).filter(|_| hostile == SUPPLIER) {
        match random.random_range(0..4) {
            0 => messages[index].payload = r#"{"t":4,"lat":60,"lon":10}"#.into(),
            1 => messages[index].mappingId = B256::ZERO,
            2 => messages[index] = messages[0].clone(),
            _ => {}
        }
    }
    let mut game = Game { trip, random, hostile, messages, submitted: 0, withheld: Default::default() };
    game.run();
    (0..4).for_each(|_| game.attack());
    let (mut trip, owed) = (game.trip, owed(&warm, arrival));
    trip.withdraw(hostile);
    let (received, least) = (trip.withdraw(honest), FEE + if honest == SUPPLIER { owed } else { PRICE - owed });
    assert!(received >= least, "{honest} received {received} instead of {least}");
    trip.withdraw(ARBITER);
    assert_eq!(trip.harness.balance(trip.escrow), U256::ZERO, "funds stay locked");
}

#[test]
fn the_honest_party_never_gets_less_than_it_is_owed() {
    for seed in 0..std::env::var("GAMES").map_or(400, |games| games.parse().unwrap()) {
        assert!(std::panic::catch_unwind(|| play(seed)).is_ok(), "seed {seed}");
    }
}
