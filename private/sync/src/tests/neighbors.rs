//! Tests that a party's node gets its agreement's time, and of the rest only the nearest reading on each side.
use super::{
    agreements::agree_for,
    network::{Network, OWNER, READER, START, TestNode},
};
use crate::wire::{EXACT_DEVICES_MAX, Request, decode_response};
use alloy_primitives::keccak256;
use pervade_chainspec::ProtocolVersion;
use pervade_contracts::{
    ISettlement::defineDeviceListCall,
    private::{ListedDevice, device_list_id, device_page_hash},
};
use pervade_private_access::NEIGHBOR_MESSAGES_MAX;
use pervade_private_store::{DeviceMessage, DeviceQuery, Message, Scope, encode_messages};
use std::ops::RangeInclusive;

pub(super) const HOUR: u64 = 3_600;
/// The default margin of a meter, in seconds.
pub(super) const MARGIN: u32 = 4 * 86_400;
/// A margin with which an edge does not reach far.
const SHORT_MARGIN: u32 = 23 * 3_600;
const DEVICES: [&str; 3] = ["a", "b", "c"];

/// Lets a customer rent a device from half past one hour to half past another.
fn rent(network: &Network, device: &str, hours: &RangeInclusive<u64>) {
    rent_with(network, device, hours, MARGIN);
}

fn rent_with(network: &Network, device: &str, hours: &RangeInclusive<u64>, margin: u32) {
    let times = [hours.start(), hours.end()].map(|hour| START + hour * HOUR + HOUR / 2);
    agree_for(network, network.tag(device), times, margin);
}

pub(super) fn wait_until(network: &Network, hour: u64) {
    network.wait(START + hour * HOUR - network.time.get());
}

/// Returns the hours whose readings a tenant may have: its own, the last earlier one, and the first later one.
fn entitled(reported: &[i64], hours: &RangeInclusive<u64>) -> Vec<i64> {
    let before = reported.iter().rfind(|hour| **hour <= *hours.start() as i64).copied().unwrap_or(i64::MIN);
    let after = reported.iter().find(|hour| **hour > *hours.end() as i64).copied().unwrap_or(i64::MAX);
    reported.iter().copied().filter(|hour| (before..=after).contains(hour)).collect()
}

/// Plays 40 days in which meters report their hour and fall silent for days. Returns whether the tenant's node has
/// exactly what it is entitled to.
fn is_exact(version: ProtocolVersion, seed: u64) -> bool {
    let mut draws = 0_u64;
    let mut random = |bound: u64| {
        draws += 1;
        u64::from(keccak256([seed, draws].map(u64::to_be_bytes).as_flattened())[0]) % bound
    };
    let network = Network::under(version);
    let owner = network.owner();
    let tenant = network.node(READER, 0);
    let tenancies = DEVICES.map(|_| 24 * (10 + random(8))..=24 * (20 + random(8)));
    DEVICES.iter().zip(&tenancies).for_each(|(device, hours)| rent(&network, device, hours));

    // Even seeds follow the chain as it grows, and odd ones catch up at the end.
    let mut silent_until = [0; DEVICES.len()];
    for hour in (12..40 * 24).step_by(12) {
        wait_until(&network, hour);
        let mut readings = Vec::new();
        for (device, until) in DEVICES.into_iter().zip(&mut silent_until) {
            if hour >= *until && random(8) == 0 {
                *until = hour + 24 * random(10);
            }
            readings.extend((hour >= *until).then_some((device, hour as i32)));
        }
        if !readings.is_empty() {
            network.commit(&owner, &readings);
        }
        if seed.is_multiple_of(2) {
            network.sync(&tenant, &[&owner]);
        }
    }
    network.sync(&tenant, &[&owner]);

    assert_eq!(tenant.status().missing, 0);
    let has_exactly = |(device, hours): (&&str, &RangeInclusive<u64>)| {
        let expected = entitled(&owner.values(network.tag(device)), hours);
        let held = tenant.values(network.tag(device));
        println!("seed {seed}, {device} in {hours:?}: {held:?}, entitled to {expected:?}");
        held == expected
    };
    DEVICES.iter().zip(&tenancies).all(has_exactly)
}

#[test]
fn long_a_tenant_gets_only_the_nearest_reading_on_each_side_however_long_the_silence() {
    for seed in 0..4 {
        assert!(is_exact(ProtocolVersion::LATEST, seed), "seed {seed}");
    }
    assert!(!is_exact(ProtocolVersion::V3, 0), "version 3 shares the margins");
}

#[test]
fn a_tenant_of_a_list_gets_only_its_devices_and_takes_batches_without_others_whole() {
    let network = Network::new();
    let owner = network.owner();
    let devices = Vec::from_iter((0..EXACT_DEVICES_MAX + 4).map(|number| number.to_string()));
    let mut page = Vec::from_iter(devices.iter().map(|id| ListedDevice { tag: network.tag(id), from: 0, until: 0 }));
    page.sort_by_key(|it| it.tag);
    let pages = vec![device_page_hash(&page)];
    let list = device_list_id(&pages);
    network.send(OWNER, &defineDeviceListCall { stream: network.stream, newPages: vec![page], pages });
    let hours = 10..=14;
    agree_for(&network, list, [10, 14].map(|hour| START + hour * HOUR + HOUR / 2), MARGIN);

    // Each hour has one batch. A listed device is in every fifth, and another one in every second.
    for hour in 1..=24_u64 {
        wait_until(&network, hour);
        let reporting =
            devices.iter().zip(hour..).filter(|(_, turn)| turn.is_multiple_of(5)).map(|(id, _)| id.as_str());
        let reporting = reporting.chain(hour.is_multiple_of(2).then_some("other"));
        network.commit(&owner, &Vec::from_iter(reporting.map(|id| (id, hour as i32))));
    }
    let tenant = network.node(READER, 0);
    network.sync(&tenant, &[&owner]);

    for tag in devices.iter().map(|id| network.tag(id)) {
        assert_eq!(tenant.values(tag), entitled(&owner.values(tag), &hours));
    }
    assert!(tenant.values(network.tag("other")).is_empty());
    let whole = tenant.service.store.held(network.stream).whole;
    assert_eq!([11, 12].map(|batch| whole.iter().any(|it| it.contains(&batch))), [true, false]);
    assert_eq!(tenant.status().missing, 0);

    // Batch 8 has no reading that is nearest for the devices of the hours 9 and 10, so the owner leaves them out.
    let answers = |count: usize| {
        let scope = Scope::Devices(devices[..count].iter().map(|id| network.tag(id)).collect());
        let request = Request::Batches { stream: network.stream, scope, batches: vec![8] };
        decode_response(&owner.respond(tenant.id, &request).into(), 1).unwrap()[0].is_some()
    };
    assert_eq!([EXACT_DEVICES_MAX, EXACT_DEVICES_MAX + 1].map(answers), [false, true]);
}

/// Returns whether a node answers the tenant's request for one batch of the device `a`.
fn serves(network: &Network, node: &TestNode, tenant: &TestNode, batch: u64) -> bool {
    let scope = Scope::Devices([network.tag("a")].into());
    let request = Request::Batches { stream: network.stream, scope, batches: vec![batch] };
    decode_response(&node.respond(tenant.id, &request).into(), 1).unwrap()[0].is_some()
}

#[test]
fn the_owner_serves_no_earlier_batch_than_that_of_the_nearest_reading_and_none_before_the_start() {
    let network = Network::new();
    let owner = network.owner();
    let tenant = network.node(READER, 0);
    rent(&network, "a", &(3..=9));
    for hour in 1..=3 {
        wait_until(&network, hour);
        network.commit(&owner, &[("a", hour as i32)]);
    }
    assert_eq!([1, 2, 3].map(|batch| serves(&network, &owner, &tenant, batch)), [false; 3]);
    wait_until(&network, 4);
    assert_eq!([1, 2, 3].map(|batch| serves(&network, &owner, &tenant, batch)), [false, false, true]);
}

#[test]
fn the_zone_of_a_short_margin_passes_messages_without_a_reading_up_to_the_limit() {
    for unreadable in [NEIGHBOR_MESSAGES_MAX - 1, NEIGHBOR_MESSAGES_MAX] {
        let network = Network::new();
        let owner = network.owner();
        rent_with(&network, "a", &(20..=40), SHORT_MARGIN);
        for hour in 1..=2 {
            wait_until(&network, hour);
            network.commit(&owner, &[("a", hour as i32)]);
        }
        for hour in (3..).take(unreadable) {
            wait_until(&network, hour);
            let time_ms = network.time.get() * 1_000;
            let message = Message { time_ms, mapping: network.mapping, payload: "ok".into(), ..Message::default() };
            let mut submission = network.submission(&owner, &[]);
            submission.messages = encode_messages(&[DeviceMessage { device_id: "a".into(), message }]).into();
            network.commit_submission(&owner, &submission);
        }
        wait_until(&network, 31);
        network.sync(&owner, &[]);

        let tenant = network.node(READER, 0);
        network.sync(&tenant, &[&owner]);
        let page = tenant.service.store.device_messages(network.stream, &DeviceQuery::new(network.tag("a"))).unwrap();
        let has_reading = page.messages[0].position.batch == 2;
        assert_eq!((page.messages.len(), has_reading), (NEIGHBOR_MESSAGES_MAX, unreadable < NEIGHBOR_MESSAGES_MAX));
    }
}

#[test]
fn a_second_node_gets_the_neighbors_without_the_owner() {
    let network = Network::new();
    let owner = network.owner();
    rent(&network, "a", &(200..=201));
    for hour in [1, 2, 201, 400, 401] {
        wait_until(&network, hour);
        network.commit(&owner, &[("a", hour as i32)]);
    }
    let [first, second] = [0, 1].map(|index| network.node(READER, index));
    network.sync(&first, &[&owner]);
    network.sync(&second, &[&first]);
    assert_eq!(second.values(network.tag("a")), [2, 201, 400]);
}

#[test]
fn a_reading_with_a_substitute_time_does_not_end_the_zone_of_a_short_margin() {
    // The control has a usable time.
    for (payload, expected) in [(r#"{"t":3}"#, &[2, 3][..]), (r#"{"t":3,"age":0}"#, &[3])] {
        let network = Network::new();
        let owner = network.owner();
        rent_with(&network, "a", &(20..=40), SHORT_MARGIN);
        wait_until(&network, 2);
        network.commit(&owner, &[("a", 2)]);
        wait_until(&network, 3);
        let time_ms = network.time.get() * 1_000;
        let message = Message { time_ms, mapping: network.mapping, payload: payload.into(), ..Message::default() };
        let mut submission = network.submission(&owner, &[]);
        submission.messages = encode_messages(&[DeviceMessage { device_id: "a".into(), message }]).into();
        network.commit_submission(&owner, &submission);
        wait_until(&network, 31);
        network.sync(&owner, &[]);

        let tenant = network.node(READER, 0);
        network.sync(&tenant, &[&owner]);
        assert_eq!(tenant.values(network.tag("a")), expected, "{payload}");
    }
}
