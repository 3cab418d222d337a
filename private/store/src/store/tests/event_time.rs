//! Readers' time spans and erasures select single messages by event time, in batches that mix several days.
use super::{faults::Fault, *};
use pervade_contracts::private::SparedDays;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{collections::BTreeSet, ops::RangeInclusive};

const TODAY: u64 = NOON_MS / DAY_MS;
const DAY_SECONDS: u64 = 86_400;

struct Sent {
    batch: u64,
    device: B256,
    days: RangeInclusive<u64>,
    payload: String,
    is_delivered: bool,
    is_erased: bool,
}

fn random_days(rng: &mut StdRng) -> RangeInclusive<u64> {
    let last = TODAY - rng.random_range(0..4);
    last - rng.random_range(0..2)..=last
}

fn random_exception(rng: &mut StdRng) -> SparedDays {
    let days = random_days(rng);
    let device = if rng.random_bool(0.7) { tag(rng.random_range(0..3)) } else { B256::ZERO };
    SparedDays { device, firstDay: *days.start() as u32, lastDay: *days.end() as u32 }
}

fn check(store: &Store, sent: &[Sent], is_expected: impl Fn(&Sent) -> bool) {
    for device in (0..3).map(tag) {
        let found = store.device_messages(fleet().stream(), &DeviceQuery::new(device)).unwrap().messages;
        let mut expected: Vec<_> = sent.iter().filter(|it| it.device == device && is_expected(it)).collect();
        expected.sort_by_key(|it| it.days.start());
        let found: Vec<_> = found.iter().map(|it| String::from_utf8_lossy(&it.message.payload)).collect();
        assert_eq!(found, Vec::from_iter(expected.iter().map(|it| it.payload.as_str())));
    }
}

fn run(seed: u64) {
    println!("seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let stream = fleet().stream();
    let directories = [directory(), directory()];
    let open = |index: usize| Store::open_with(directories[index].path(), TINY).unwrap();
    let owner = open(0);
    let mut reader = open(1);
    let mut sent = Vec::new();
    let mut commitments = Vec::new();
    for batch in 1..=3 {
        let messages = (0..10).map(|_| {
            let device = rng.random_range(0..3);
            let days = random_days(&mut rng);
            let payload = format!("{}:{}:-{:016x}", TODAY - days.start(), TODAY - days.end(), rng.random::<u64>());
            let message = message(device, NOON_MS, &payload);
            sent.push(Sent { batch, device: tag(device), days, payload, is_delivered: false, is_erased: false });
            message
        });
        commitments.push(commit(&owner, batch, messages.collect()));
    }
    let original = Vec::from_iter((1..=3).map(|batch| owner.load(stream, batch).unwrap().unwrap().contents));
    for _ in 0..16 {
        let days = random_days(&mut rng);
        let device = rng.random_bool(0.6).then(|| tag(rng.random_range(0..3)));
        let selects = |it: &&mut Sent| {
            device.is_none_or(|tag| tag == it.device) && days.clone().any(|day| it.days.contains(&day))
        };
        if rng.random_bool(0.2) {
            let first_day = *days.start() as u32;
            let last_day = *days.end() as u32;
            let index = owner.tombstone_count(stream);
            let spared = (0..rng.random_range(0..3)).map(|_| random_exception(&mut rng)).collect();
            let tombstone = Tombstone { device, first_day, last_day, before_batch: 4, spared };
            let erase = |store: &Store| store.apply_tombstone(stream, index, &tombstone);
            let _ = faults::with(&mut Some(Fault { after_steps: rng.random_range(0..30), is_crash: true }), || {
                erase(&reader)
            });
            drop(reader);
            reader = open(1);
            [&owner, &reader].into_iter().try_for_each(erase).unwrap();
            for it in sent.iter_mut().filter(selects) {
                let keeps = |spared: &SparedDays| {
                    [B256::ZERO, it.device].contains(&spared.device)
                        && (spared.firstDay..=spared.lastDay).any(|day| it.days.contains(&u64::from(day)))
                };
                let is_spared = tombstone.spared.iter().any(keeps);
                it.is_erased |= !is_spared;
            }
        } else {
            let commitment = commitments[rng.random_range(0..3)];
            let batch = commitment.number;
            let scope = device.map_or(Scope::Whole, |tag| Scope::Devices(BTreeSet::from([tag])));
            let access = Access::during(days.start() * DAY_SECONDS, (days.end() + 1) * DAY_SECONDS);
            let Some(bytes) = owner.export(stream, batch, &scope, &access).unwrap() else { continue };
            for owed in sent.iter_mut().filter(selects).filter(|it| it.batch == batch && !it.is_erased) {
                let withheld = owner.export(stream, batch, &scope, &Access::default()).unwrap().unwrap();
                assert!(reader.import(stream, &commitment, &scope, &access, &withheld).is_err());
                assert!(owed.is_delivered || reader.missing(stream, batch, &scope, &access).unwrap().is_some());
                owed.is_delivered = true;
            }
            reader.import(stream, &commitment, &scope, &access, &bytes).unwrap();
            assert_eq!(reader.missing(stream, batch, &scope, &access).unwrap(), None);
            let relayed = reader.export(stream, batch, &scope, &access).unwrap().unwrap();
            assert_eq!(owner.import(stream, &commitment, &scope, &access, &relayed).unwrap(), 0);
        }
        check(&owner, &sent, |it| !it.is_erased);
        check(&reader, &sent, |it| it.is_delivered && !it.is_erased);
    }
    for (directory, is_owner) in directories.iter().zip([true, false]) {
        let remains = Remains::of(directory.path());
        for it in &sent {
            let is_held = !it.is_erased && (is_owner || it.is_delivered);
            let entry = original[it.batch as usize - 1].entries.iter().find(|entry| entry.device.tag == it.device);
            assert_eq!(remains.contain(&it.payload), is_held);
            assert!(is_held || !remains.contain(entry.unwrap().messages.seed.unwrap()), "a seed lets one test guesses");
        }
    }
}

#[test]
fn a_store_has_exactly_the_messages_that_it_may_read_and_that_are_not_erased() {
    (0..8).for_each(run);
}

#[test]
fn slow_many_random_grants_and_erasures_match_the_model() {
    (0..100).for_each(|_| run(rand::random()));
}

#[test]
fn search_gives_up_after_its_reads_even_if_they_find_nothing() {
    let directory = directory();
    let store = Store::open(directory.path()).unwrap();
    for batch in 1..=3 {
        commit(&store, batch, vec![message(0, NOON_MS - 1, "1"), message(0, NOON_MS + 1, "2")]);
    }
    let query = DeviceQuery { times_ms: NOON_MS..=NOON_MS, ..DeviceQuery::new(tag(0)) };
    let pages = [3, 2].map(|reads_max| store.some_device_messages(fleet().stream(), &query, reads_max).unwrap());
    assert_eq!(pages.map(|page| (page.messages.len(), page.has_more)), [(0, false), (0, true)]);
}
