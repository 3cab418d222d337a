//! Tests of devices that restart their sequence numbers. Each message must be accepted exactly once.
use super::{Device, RELAYER, harness, send, switch_version};
use alloy_primitives::{B256, keccak256};
use pervade_chainspec::ProtocolVersion;
use pervade_contracts::{IThings, Rules};
use pervade_evm_ext::test_utils::{Harness, START};
use proptest::{prelude::*, test_runner::RngSeed};
use std::collections::BTreeSet;

const NOW_MS: u64 = START * 1_000;
const DAY_MS: u64 = 86_400_000;

fn registered() -> (Harness, Device) {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    (harness, device)
}

fn is_accepted(harness: &mut Harness, message: &IThings::Message) -> bool {
    let codes = send(harness, RELAYER, &IThings::publishBatchCall { messages: vec![message.clone()] }).unwrap();
    assert!(matches!(codes[..], [0 | 2]), "{codes:?}");
    codes == [0]
}

fn query(messages: &[IThings::Message]) -> IThings::arePublishedCall {
    IThings::arePublishedCall {
        things: messages.iter().map(|message| message.thing).collect(),
        sequences: messages.iter().map(|message| message.sequence).collect(),
        timesMs: messages.iter().map(|message| message.observedAtMs).collect(),
        payloadHashes: messages.iter().map(|message| keccak256(&message.payload)).collect(),
    }
}

fn slots(harness: &Harness) -> usize {
    let accounts = harness.changes().accounts;
    accounts.values().flat_map(|account| account.storage.values()).filter(|slot| !slot.is_zero()).count()
}

#[test]
fn logger_keeps_its_readings_after_a_reboot() {
    for (version, expected) in [(ProtocolVersion::V3, 16), (ProtocolVersion::V4, 32)] {
        let (mut harness, device) = registered();
        switch_version(&mut harness, version);
        // The logger reports the same value every minute, and reboots after 16 messages.
        let message = |minute: u64| device.message(1, minute % 16, NOW_MS - 60_000 * (32 - minute), b"4");
        let trip = Vec::from_iter((0..32).map(message));
        let before = slots(&harness);
        assert_eq!(trip.iter().filter(|message| is_accepted(&mut harness, message)).count(), expected);
        assert!(!trip.iter().any(|message| is_accepted(&mut harness, message)));
        assert_eq!(slots(&harness) - before, expected / 8, "eight messages share a slot");
    }
}

#[test]
fn cost_of_a_message_does_not_grow_with_the_number_of_restarts() {
    let (mut harness, device) = registered();
    let before = slots(&harness);
    let mut costs = Vec::new();
    for wakeup in 0..40 {
        assert!(is_accepted(&mut harness, &device.message(1, 0, NOW_MS - 1_000 * wakeup, b"4")));
        costs.push(harness.gas_used);
    }
    assert_eq!(slots(&harness) - before, 40);
    // Only the zero bytes of the calldata vary. One more load would cost 2,100.
    assert!(costs[2..].iter().all(|gas| gas.abs_diff(costs[2]) < 500), "{costs:?}");
}

#[test]
fn query_takes_up_to_one_batch_of_equally_long_lists() {
    let (mut harness, device) = registered();
    let unknown = IThings::Message { thing: B256::ZERO, ..device.message(1, 0, NOW_MS, b"4") };
    let maximum = Rules::LATEST.limits.batch_messages_max;
    assert_eq!(send(&mut harness, RELAYER, &query(&vec![unknown.clone(); maximum])), Ok(vec![false; maximum]));
    assert!(send(&mut harness, RELAYER, &query(&vec![unknown.clone(); maximum + 1])).is_err());
    let uneven = IThings::arePublishedCall { timesMs: Vec::new(), ..query(&[unknown]) };
    assert!(send(&mut harness, RELAYER, &uneven).unwrap_err().reason().starts_with("LengthMismatch"));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(17), ..ProptestConfig::default() })]

    /// The few numbers, times and payloads make most messages collide. The time 0 is that of a device without a clock.
    #[test]
    fn each_message_is_accepted_once_across_the_upgrade(
        sent in prop::collection::vec((prop::sample::select(vec![0, 1, 8]), 0..4usize, 0..2u8), 60),
        upgrade_at in 0..30usize,
    ) {
        let (mut harness, device) = registered();
        switch_version(&mut harness, ProtocolVersion::V3);
        let times_ms = [0, NOW_MS - DAY_MS, NOW_MS - 1, NOW_MS];
        let mut accepted = BTreeSet::new();
        for (step, (sequence, time, payload)) in sent.into_iter().enumerate() {
            if step == upgrade_at {
                switch_version(&mut harness, ProtocolVersion::V4);
            }
            let message = device.message(1, sequence, times_ms[time], &[payload]);
            let is_known = if step < upgrade_at {
                accepted.iter().any(|(used, _, _)| *used == sequence)
            } else {
                let is_known = accepted.contains(&(sequence, time, payload));
                let answer = send(&mut harness, RELAYER, &query(std::slice::from_ref(&message)));
                prop_assert_eq!(answer, Ok(vec![is_known]));
                is_known
            };
            prop_assert_eq!(is_accepted(&mut harness, &message), !is_known, "step {}", step);
            if !is_known {
                accepted.insert((sequence, time, payload));
            }
        }
    }
}
