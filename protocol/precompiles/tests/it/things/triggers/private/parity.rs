//! Sends the same readings to a public and a private device, and compares what their triggers report.
use super::*;
use TriggerKind::{Exposure, Published, Sustained, Threshold};
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};

const SLOT_SECONDS: u64 = 20;

fn config(fleet: &Fleet, kind: TriggerKind) -> Trigger {
    Trigger { kind, endTime: EPOCH + 400, interval: SLOT_SECONDS, duration: 25, minReadings: 3, ..fleet.threshold() }
}

/// Returns the exposed and the covered seconds.
fn exposure(fleet: &mut Fleet, id: U256, thing: B256) -> [u64; 2] {
    let call = IThings::exposureOfCall { triggerId: id, thing, subject: thing, fromTime: 0, toTime: u64::MAX };
    let found = fleet.send(OTHER, &call);
    [found.exposedSeconds, found.coveredSeconds]
}

#[test]
fn each_kind_fires_at_the_same_times_for_a_public_and_a_private_device() {
    for kind in [Published, Threshold, Sustained, Exposure] {
        let (mut fired, unit_ms) = (0, if kind == Exposure { SLOT_SECONDS * 1_000 } else { 1 });
        let times =
            |firings: Vec<Firing>| Vec::from_iter(firings.iter().map(|it| (it.kind, (it.timeMs - ms(0)) / unit_ms)));
        for seed in 0..6 {
            let (mut fleet, mut random) = (Fleet::new(), StdRng::seed_from_u64(seed));
            let (trigger, thing) = (config(&fleet, kind), fleet.thing);
            let (public, id) = (fleet.create(Trigger { thing, ..trigger.clone() }), fleet.open_with(trigger, TERMS));
            let mut reading = |index: u64| (index * 15 + random.random_range(0..15), random.random_range(6..13_i64));
            let mut readings = Vec::from_iter((0..30).map(&mut reading));
            fleet.report(&readings);
            let expected = times(fleet.deliver());
            // The private outcome depends on neither the order nor duplicates.
            readings.extend_from_within(..10);
            readings.shuffle(&mut random);
            let batches = Vec::from_iter(readings.chunks(8).map(|chunk| fleet.commit_readings(chunk)));
            let judge = fleet.judge(id, &batches);
            while fleet.run_agent(&judge, RETAILER) {}
            assert_eq!(fleet.deliver(), [], "one party establishes nothing");
            while fleet.run_agent(&judge, CARRIER) {}
            assert_eq!(times(fleet.deliver()), expected, "{kind:?}, seed {seed}");
            if kind == Exposure {
                assert_eq!(exposure(&mut fleet, id, TRUCK), exposure(&mut fleet, public, thing), "seed {seed}");
            }
            fired += expected.len();
        }
        assert!(fired >= 6, "{kind:?} has fired only {fired} times");
    }
}

#[test]
fn disclosures_prove_an_exposure_but_neither_coverage_nor_an_unbroken_run() {
    let mut fleet = Fleet::new();
    let [id, sustained] = [Exposure, Sustained].map(|kind| fleet.open_with(config(&fleet, kind), TERMS));
    let batch = fleet.commit_readings(&[(1, 9), (2, 9), (21, 4), (41, 9), (61, 9)]);
    let disclosures = Vec::from_iter((0..4).map(|index| batch.disclosure(TRUCK, index)));
    let judge = fleet.judge(id, &[batch]);
    assert_eq!(Vec::from_iter(fleet.unproven(&judge).iter().map(|it| it.source.unwrap().index)), [0, 3]);
    let firings = fleet.disclose(id, disclosures.clone());
    assert_eq!((firings.len(), firings[0].value, exposure(&mut fleet, id, TRUCK)), (1, int(40), [40, 40]));
    assert!(fleet.query(|frame, _| pervade_precompiles::things::is_trigger_raised(frame, id, TRUCK, TRUCK)));
    fleet.assert_reverts(
        OTHER,
        &abi::discloseCall { triggerId: sustained, disclosures },
        &invalid(FactFault::WrongKind),
    );
}
