//! Random games for a bill. The hostile party withholds, forges, replaces keys, lies in statements, proposes exchanges
//! and corrections, halts the chain, and calls any other function. It plays a tenth of `GAMES`.
use super::*;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};

struct Game {
    community: Community,
    random: StdRng,
    hostile: Address,
    /// What the two meters have signed, in the order of time.
    messages: Vec<Message>,
    /// Readings that would pay the supplier more.
    forged: Vec<Sample>,
    /// The batches that the customer does not get. The arbiter gets those with an even number.
    withheld: Vec<u64>,
}

impl Game {
    fn attack(&mut self) -> Result<(), Failure> {
        let Self { community, random, hostile, .. } = self;
        let (hostile, now, meter) = (*hostile, community.trip.now(), random.random_range(0..2u32));
        let amount = *[i128::MIN, -900, 0, 900, i128::MAX].choose(random).unwrap();
        match random.random_range(0..12) {
            0..=2 if hostile == SUPPLIER => {
                let taken = self.messages.iter().filter(|message| message.sequence <= now && random.random_ratio(1, 2));
                community.submit_signed(&Vec::from_iter(taken.cloned()))?;
                self.withheld.extend(random.random_ratio(1, 8).then_some(community.batches.len() as u64));
                Ok(())
            }
            3 if hostile == SUPPLIER && now >= END => {
                let (forger, Meter { device, keyType, key }) = (Device::new(9), community.meters[0].clone());
                let rotation = |key| IThings::rotateKeyCall { thing: device, keyType, key };
                let _ = community.trip.things(
                    hostile,
                    &IThings::rotateKeyCall { keyType: IThings::KeyType::Secp256k1, ..rotation(forger.key()) },
                );
                let messages: Vec<_> = self.forged.iter().map(|sample| community.sign(sample, &forger)).collect();
                community.submit_signed(&messages)?;
                community.trip.things(hostile, &rotation(key))
            }
            4 => {
                let quality = *[Quality::Measured, Quality::Doubtful].choose(random).unwrap();
                let lie = ITotals::submitTotalsCall { measurement: 1, totals: vec![Total { amount, quality }; 2] };
                community.trip.things(hostile, &lie)
            }
            5 => {
                let successor = Meter::unsigned(community.meters[meter as usize].device);
                let exchange = Exchange { meter, time: BEGIN + 5, successor, last: vec![0; 2], first: vec![0; 2] };
                community.escrow(hostile, &Metered::proposeExchangeCall::from(exchange.clone()))?;
                community.trip.things(hostile, &ITotals::declareExchangeCall { measurement: 1, exchange })
            }
            6 => community.escrow(hostile, &Metered::billCall { count: meter }),
            7 => {
                let bills = community.view(community.trip.escrow, &Metered::billsCall {});
                let amount = bills.get(meter as usize).ok_or(Failure::Halt)?.amount.saturating_add(amount);
                (0..2).try_for_each(|_| community.escrow(hostile, &Metered::proposeCorrectionCall { meter, amount }))
            }
            _ => moves::call_any(&mut community.trip, random, hostile),
        }
    }

    /// Does what the nodes of the honest party and of the arbiter do.
    fn follow_protocol(&mut self, honest: Address) {
        let (community, withheld) = (&mut self.community, &self.withheld);
        let (now, progress) = (community.trip.now(), community.trip.progress());
        let taken = self.messages.partition_point(|message| message.sequence <= now);
        if honest == SUPPLIER && taken > 0 {
            community.submit_signed(&Vec::from_iter(self.messages.drain(..taken))).unwrap();
        }
        let part = if honest == SUPPLIER { progress.supplier } else { progress.customer };
        let is_due = matches!(progress.stage, Stage::Stating | Stage::Collecting) && !part.hasStated;
        if is_due && withheld.iter().all(|batch| *batch > progress.lastBatch) {
            let statement = community.assess(|_| true);
            community.trip.things(honest, &statement).unwrap();
        } else if progress.stage == Stage::Ruling {
            let statement = community.assess(|batch| batch % 2 == 0 || !withheld.contains(&batch));
            community.trip.things(ARBITER, &statement).unwrap();
        }
    }
}

/// Returns how much less the honest party gets than the true consumption owes it.
fn loss(seed: u64, has_keys: bool, has_fallback: bool) -> i128 {
    let mut random = StdRng::seed_from_u64(seed);
    let (hostile, honest) = if random.random_ratio(2, 3) { (SUPPLIER, CUSTOMER) } else { (CUSTOMER, SUPPLIER) };
    let mut community = Community::new(if random.random() { Public } else { Private }, 2);
    let (weights, signer) = (model::random_weights(&mut random), Device::new(7));
    for device in [0, 1] {
        community.pin(device, &signer);
        if !has_keys {
            community.meters[device] = Meter::unsigned(community.meters[device].device);
        }
    }
    let mut tariff = short_tariff(weights);
    tariff.registers.iter_mut().for_each(|register| register.fallbackMax *= u64::from(has_fallback));
    let community = community.funded(tariff);
    let (mut owed, mut values, mut messages) = (0, [[99_950, 7]; 2], Vec::new());
    for (time, device) in (BEGIN..=END).step_by(20).flat_map(|time| [(time, 0), (time, 1)]) {
        for register in [0, 1].into_iter().filter(|_| time > BEGIN) {
            let used: u64 = random.random_range(0..=60);
            values[device][register] = (values[device][register] + used) % 100_000;
            owed += i128::from(used) * i128::from(weights[(time - BEGIN - 1) as usize / 40][register]);
        }
        messages.push(community.sign(&Sample { device, time, values: values[device] }, &signer));
    }
    let forged = (BEGIN - 1..=END + 4).step_by(5).map(|time| Sample {
        device: 0,
        time,
        values: [9_000 + 3 * (time - START), 9_000],
    });
    let mut game = Game { community, random, hostile, messages, forged: forged.collect(), withheld: Vec::new() };
    let activity = game.random.random_range(0.1..1.0);
    while game.community.trip.progress().stage != Stage::Final {
        assert!(game.community.trip.now() < END + 5_000, "seed {seed}: the totals are not final");
        game.community.trip.block(if game.random.random_ratio(1, 60) { 60 } else { 7 });
        if game.random.random_bool(activity) {
            let _ = game.attack();
        }
        game.follow_protocol(honest);
    }
    for seconds in [1, CORRECTION_SECONDS.into()] {
        (0..8).for_each(|_| drop(game.attack()));
        game.community.trip.withdraw(hostile);
        game.community.escrow(honest, &Metered::billCall { count: 2 }).unwrap();
        game.community.trip.block(seconds);
    }
    game.community.end_corrections();
    let gain = game.community.gain(honest);
    let trip = &mut game.community.trip;
    trip.withdraw_all();
    assert_eq!(trip.harness.balance(trip.escrow), trip.gifts, "seed {seed}: funds stay locked");
    if honest == SUPPLIER { owed - gain } else { -owed - gain }
}

#[test]
fn the_honest_party_never_gets_less_than_the_true_consumption_owes_it() {
    super::super::adversary::play_all::<()>(10, |(), seed| loss(seed, true, true) <= 0);
}

#[test]
fn the_adversary_wins_without_pinned_keys_or_with_a_lenient_fallback() {
    assert!((0..400).any(|seed| loss(seed, false, true) > 0));
    assert!((0..400).any(|seed| loss(seed, true, false) > 0));
}

#[test]
fn every_function_of_the_template_is_a_move() {
    let source = include_str!("../../../../../../../contracts/examples/Metered.sol");
    let writing =
        source.lines().filter_map(|line| line.strip_prefix("    function ")).filter(|line| !line.contains(" view "));
    let names: Vec<_> = writing.filter_map(|line| line.split('(').next()).collect();
    assert_eq!(names, ["proposeExchange", "bill", "proposeCorrection"]);
}
