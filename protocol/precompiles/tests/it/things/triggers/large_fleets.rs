//! Tests of the rules with which most readings of a fleet write no slot.
use super::{super::Device, *};
use alloy_sol_types::SolValue;
use pervade_contracts::{
    DeviceMessage,
    IPrecompile::NotAuthorized,
    IThings::countReadingsCall,
    IThings::{InvalidOptions, setOptionsCall},
    OPTION_NO_LATEST, OPTION_URGENT,
    counts::{BUCKET_MS, Counting, bucket_slot, count_in},
    digest,
};
use pervade_evm_ext::test_utils::DOMAIN;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::collections::BTreeSet;

/// A fleet whose payloads are bare temperatures, which the gateway dates.
struct Site {
    world: World,
    fleet: B256,
    devices: Vec<B256>,
}

impl Site {
    fn new(devices: usize) -> Self {
        let mut world = World::new();
        world.mapping = world.define_mapping(r#"{"observations": [{"property": "urn:temperature", "value": "$"}]}"#);
        let fleet = world.fleet().0;
        let devices = (0..devices).map(|number| world.enroll(fleet, &format!("d{number}"))).collect();
        Self { world, fleet, devices }
    }

    fn watch(&mut self, kind: TriggerKind, duration: u64, interval: u64) {
        self.world.create(Trigger { thing: self.fleet, duration, interval, ..self.world.on_temperature(kind) });
    }

    const fn options(&self, options: u8) -> setOptionsCall {
        setOptionsCall { thing: self.fleet, options }
    }

    /// Publishes one batch, given the device, second and temperature of each reading.
    fn report(&mut self, readings: &[(usize, u64, i64)]) {
        let message = |&(device, second, value): &(usize, u64, i64)| IThings::Message {
            observedAtMs: ms(second),
            ..self.world.message(self.devices[device], value.to_string())
        };
        let messages = readings.iter().map(message).collect();
        self.world.publish(messages);
    }

    fn slots(&self) -> BTreeSet<(Address, U256, U256)> {
        let accounts = self.world.harness.changes().accounts.into_iter();
        accounts.flat_map(|(at, it)| it.storage.into_iter().map(move |(slot, value)| (at, slot, value))).collect()
    }

    /// Lets every device report once a minute, and returns the slots that each minute after the first has changed.
    fn writes(&mut self, minutes: u64) -> Vec<usize> {
        let minute = |minute: u64| {
            assert_eq!(self.world.wait(60), []);
            let before = self.slots();
            let readings: Vec<_> = (0..self.devices.len()).map(|device| (device, minute * 60, 4)).collect();
            self.report(&readings);
            self.slots().difference(&before).count()
        };
        (0..=minutes).map(minute).collect::<Vec<_>>().split_off(1)
    }
}

/// The slots that a batch changes whatever its size: the shared watermark and the balance of the trigger's owner.
const BATCH_SLOTS: usize = 2;

#[test]
fn quiet_readings_write_no_slot_per_device() {
    let writes = |options: Option<u8>| {
        let mut site = Site::new(50);
        if let Some(options) = options {
            site.world.send(OWNER, &site.options(options));
        }
        site.watch(TriggerKind::Threshold, 0, 0);
        site.writes(1)[0]
    };
    assert_eq!(writes(None), 50 + BATCH_SLOTS);
    assert_eq!(writes(Some(OPTION_NO_LATEST)), BATCH_SLOTS);
}

#[test]
fn silence_writes_once_per_device_and_step_and_not_for_all_at_once() {
    let mut site = Site::new(50);
    site.world.send(OWNER, &site.options(OPTION_NO_LATEST));
    site.watch(TriggerKind::Threshold, 0, 0);
    site.watch(TriggerKind::Silence, 3_600, 420);
    let writes = site.writes(7);
    assert_eq!(writes.iter().sum::<usize>(), 50 + 7 * BATCH_SLOTS);
    assert!(writes.iter().all(|slots| *slots < 20), "{writes:?}");
}

#[test]
fn first_silence_timers_of_a_fleet_do_not_expire_in_one_burst() {
    let mut site = Site::new(50);
    site.watch(TriggerKind::Silence, 3_600, 600);
    for device in 0..50 {
        site.report(&[(device, 0, 4)]);
        site.world.wait(1);
    }
    site.world.wait(2_900);
    site.writes(0);
    let mut fee_of_a_minute = |_| {
        let before = site.world.balance(CONTRACT).0;
        assert_eq!(site.world.wait(60), []);
        before - site.world.balance(CONTRACT).0
    };
    let fees: Vec<u64> = (0..11).map(&mut fee_of_a_minute).collect();
    assert!(fees.iter().all(|fee| *fee < fees.iter().sum::<u64>() / 6), "{fees:?}");
}

#[test]
fn silence_is_never_early_and_late_by_less_than_its_resolution() {
    for (duration, interval, resolution) in [(3_600, 0, 1), (480, 60, 60), (3_600, 420, 420), (3_600, 1, 1), (9, 99, 9)]
    {
        let mut site = Site::new(12);
        site.watch(TriggerKind::Silence, duration, interval);
        site.writes(0);
        assert_eq!(site.world.wait(duration - 1), []);
        let on_time = site.world.wait(1).len();
        assert_eq!(on_time == 12, resolution == 1, "{duration}, {interval}");
        assert_eq!(on_time + site.world.wait(resolution - 1).len(), 12, "{duration}, {interval}");
    }
}

#[test]
fn only_a_threshold_on_a_fleet_shares_a_watermark_and_only_for_times_from_the_gateway() {
    let mut site = Site::new(1);
    let (thing, device) = (site.devices[0], Device::new(7));
    site.world.send(OWNER, &IThings::rotateKeyCall { thing, keyType: IThings::KeyType::Secp256k1, key: device.key() });
    site.watch(TriggerKind::Threshold, 0, 0);
    site.watch(TriggerKind::Sustained, 60, 0);
    site.world.create(Trigger { thing, ..site.world.on_temperature(TriggerKind::Threshold) });
    site.report(&[(0, 1, 4)]);

    let world = &mut site.world;
    let generation = world.send(OTHER, &IThings::thingOfCall { thing }).generation;
    let (mapping, hash) = (world.mapping, keccak256("4"));
    let signed =
        DeviceMessage { thing, generation, sequence: 1, observedAtMs: ms(2), mappingId: mapping, payloadHash: hash };
    let signature = device.sign(digest(&signed, DOMAIN));
    let message = IThings::Message { sequence: 1, observedAtMs: ms(2), signature, ..world.message(thing, "4".into()) };
    world.publish(vec![message]);
    world.mapping = world.define_mapping(PROGRAM);
    world.report_of(thing, &[(3, 4)]);

    let watermarks = [1u64, 2, 3].map(|id| {
        let slot = U256::from_be_bytes(keccak256((id, 2u64).abi_encode_params()).0) + U256::from(6);
        world.harness.as_protocol(THINGS_ADDRESS, |frame| frame.load(THINGS_ADDRESS, slot)).unwrap().to::<u64>()
    });
    assert_eq!(watermarks, [ms(1), 0, 0]);
}

#[test]
fn backlog_behind_an_unrecorded_reading_does_not_hide_the_next_excursion() {
    let mut site = Site::new(2);
    site.watch(TriggerKind::Threshold, 0, 0);
    site.report(&[(0, 1, 4), (0, 50, 4), (1, 60, 4), (0, 20, 12), (0, 55, 13), (0, 70, 14), (1, 70, 15)]);
    let firings = site.world.deliver();
    assert_eq!(degrees(&firings), [12, 13, 14, 15]);
    assert_eq!(Vec::from_iter(firings.iter().map(|firing| firing.late)), [true, true, false, false]);
}

#[test]
fn readings_with_timestamps_behind_an_unrecorded_one_both_fire() {
    let mut site = Site::new(2);
    site.watch(TriggerKind::Threshold, 0, 0);
    site.report(&[(0, 1, 4), (0, 4, 4), (1, 9, 4)]);
    site.world.mapping = site.world.define_mapping(
        r#"{"observations": [{"property": "urn:temperature", "value": "$[1]", "time": {"path": "$[0]", "format": "unix-ms"}}]}"#,
    );
    let message = |(second, value)| site.world.message(site.devices[0], format!("[{}, {value}]", ms(second)));
    let messages = [(2, 12), (6, 13)].map(message).to_vec();
    site.world.publish(messages);
    assert_eq!(degrees(&site.world.deliver()), [12, 13]);
}

#[test]
fn shared_watermark_loses_no_firing_of_a_trigger_per_device_in_any_order() {
    for seed in 0..16 {
        let mut random = StdRng::seed_from_u64(seed);
        let readings = Vec::from_iter((0..120u32).map(|number| {
            let delay = if random.random_ratio(1, 3) { random.random_range(0..20) } else { 0 };
            let value = if random.random_ratio(1, 3) { 10 + i64::from(number) } else { 4 };
            (random.random_range(0..3usize), u64::from(number).saturating_sub(delay), value)
        }));
        let [own, shared] = [false, true].map(|is_on_fleet| {
            let mut site = Site::new(3);
            let watched = if is_on_fleet { vec![site.fleet] } else { site.devices.clone() };
            for thing in watched {
                site.world.create(Trigger { thing, ..site.world.on_temperature(TriggerKind::Threshold) });
            }
            site.report(&readings);
            degrees(&site.world.wait(1))
        });
        assert!(own.len() > 10 && own.iter().all(|value| shared.contains(value)), "seed {seed}: {own:?}, {shared:?}");
    }
}

/// This checker knows nothing of watermarks. In every second history, the devices lag behind each other.
#[test]
fn every_excursion_fires_at_its_first_reading_in_any_split() {
    for seed in 0..16 {
        let (mut random, has_lag) = (StdRng::seed_from_u64(seed), seed % 2 == 1);
        let (mut clocks, mut is_beyond) = ([0u64; 3], [false; 3]);
        let (mut readings, mut starts) = (Vec::new(), Vec::new());
        for number in 0..120i64 {
            let (device, is_hot) = (random.random_range(0..3usize), random.random_ratio(1, 3));
            let catches_up = !has_lag || random.random_ratio(1, 3);
            let from = if catches_up { clocks.into_iter().max().unwrap() } else { clocks[device] };
            clocks[device] = from + random.random_range(0..2u64);
            readings.push((device, clocks[device], if is_hot { 10 + number } else { 4 }));
            starts.extend((is_hot && !is_beyond[device]).then_some(10 + number));
            is_beyond[device] = is_hot;
        }
        let [whole, split] = [120, 7].map(|size| {
            let mut site = Site::new(3);
            site.watch(TriggerKind::Threshold, 0, 0);
            let block = |batch: &[(usize, u64, i64)]| {
                site.report(batch);
                site.world.wait(1)
            };
            readings.chunks(size).flat_map(block).collect::<Vec<_>>()
        });
        assert_eq!(whole, split, "seed {seed}");
        let fired = degrees(&whole);
        assert!(starts.iter().all(|start| fired.contains(start)), "seed {seed}: {starts:?}, {fired:?}");
        assert!(has_lag || (fired == starts && whole.iter().all(|firing| !firing.late)), "seed {seed}");
    }
}

#[test]
fn fleet_without_latest_values_hides_old_ones_and_still_logs_counts_and_fires() {
    let mut site = Site::new(1);
    site.watch(TriggerKind::Threshold, 0, 0);
    site.report(&[(0, 1, 4)]);
    let (source, model, property) = (site.devices[0], site.world.model, keccak256(TEMPERATURE));
    let queries = [
        ISemantics::latestCall { source, subject: source, model, property }.abi_encode(),
        ISemantics::trustLevelOfCall { source, subject: source, model, property }.abi_encode(),
    ];
    let ask = |site: &mut Site| {
        queries.clone().map(|query| site.world.harness.transact(OTHER, SEMANTICS_ADDRESS, U256::ZERO, query.into()))
    };
    assert!(ask(&mut site).iter().all(Result::is_ok));
    site.world.send(OWNER, &site.options(OPTION_NO_LATEST));
    site.world.send(OWNER, &countReadingsCall { thing: site.fleet });
    assert_eq!(kinds(&site.world.wait(1)), [FiringKind::Reconfigured]);

    site.report(&[(0, 2, 12)]);
    assert_eq!(events::<ISemantics::Observed>(&site.world.harness.logs).len(), 1);
    assert_eq!(degrees(&site.world.deliver()), [12]);
    assert!(ask(&mut site).into_iter().all(|result| result.unwrap_err().is(&ISemantics::LatestNotStored { source })));
    let bucket = ms(2) / BUCKET_MS;
    let slot = bucket_slot(Counting::slot(source), bucket);
    let counts = site.world.harness.as_protocol(THINGS_ADDRESS, |frame| frame.load(THINGS_ADDRESS, slot));
    assert_eq!(count_in(counts.unwrap(), bucket), 1);
}

#[test]
fn only_the_owner_of_an_unbound_fleet_stops_its_latest_values_and_cannot_resume_them() {
    let mut site = Site::new(1);
    site.watch(TriggerKind::Threshold, 0, 0);
    let [urgent, both, unknown] = [OPTION_URGENT, OPTION_URGENT | OPTION_NO_LATEST, 4].map(|it| site.options(it));
    let (thing, single, until) = (site.devices[0], site.world.thing, START + 10);
    let world = &mut site.world;
    world.assert_reverts(OTHER, &urgent, &NotAuthorized { caller: OTHER });
    world.assert_reverts(OWNER, &unknown, &InvalidOptions { options: 4 });
    world.assert_reverts(OWNER, &setOptionsCall { thing, ..urgent }, &IThings::InheritedFromFleet { thing });
    world.assert_reverts(OWNER, &setOptionsCall { thing: single, ..both }, &IThings::NotFleet { thing: single });

    world.send(OWNER, &IThings::grantBindingCall { thing, consumer: OTHER_CONTRACT, operations: WATCH, expiry: until });
    world.assert_reverts(OWNER, &both, &IThings::Bound { until });
    world.send(OWNER, &urgent);
    assert_eq!(world.wait(11), [], "a change of urgency costs the trigger's owner nothing");
    world.send(OWNER, &both);
    assert_eq!(world.send(OTHER, &IThings::optionsOfCall { thing }), both.options);
    world.assert_reverts(OWNER, &urgent, &InvalidOptions { options: OPTION_URGENT });
}
