//! Checks that the list of alarms has the late firings of public and of private devices.
use super::*;
use pervade_contracts::IThings::{self, Comparison, Firing, FiringKind, Trigger, TriggerKind};
use std::time::{Duration, Instant};

/// Deploys a contract that forwards every call to the Things precompile.
const FORWARDER: &[u8] = &hex!("75 365f5f37 5f5f365f346171015af1 601457 5f5ffd 5b00 5f52 6016600af3");

/// Waits until the list has this many alarms, and returns them.
async fn alarms(fixture: &Fixture, query: Value, count: usize) -> Vec<Value> {
    let started = Instant::now();
    loop {
        let page = fixture.node.call("pervade_getAlarms", json!([query])).await;
        if page["total"] == count && page["isLoading"] == false {
            return page["alarms"].as_array().unwrap().clone();
        }
        assert!(started.elapsed() < Duration::from_secs(60), "expected {count} alarms for {query}, but got {page}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn late_alarms_are_listed_for_public_and_private_devices() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    let [public, tag] = fixture.twins(1);
    let stream = fixture.stream;
    let owner = signer();
    let receipt = fixture.transact(&owner, TxKind::Create, U256::ZERO, FORWARDER.to_vec()).await;
    let consumer: Address = receipt["contractAddress"].as_str().unwrap().parse().unwrap();
    let model = fixture.state().decoder(fixture.mapping).unwrap().unwrap().model().id;
    let base = Trigger::new(TriggerKind::Threshold, [1; 4], 100_000, GAS_PRICE);
    let above = Trigger { model, property: keccak256("urn:t"), comparison: Comparison::Greater, ..base };
    for thing in [public, stream] {
        fixture.send(&IThings::grantCall { thing, consumer, operations: 8, expiry: u64::MAX }).await;
        let create = IThings::createTriggerCall { trigger: Trigger { thing, ..above.clone() } };
        fixture.transact(&owner, TxKind::Call(consumer), U256::ONE << 62, create.abi_encode()).await;
    }

    // Each late value comes in a batch of its own.
    let readings = [(0, 1_000), (5, 3_000), (6, 2_000)].map(|(value, age_ms)| (value, START_MS - age_ms));
    for (value, time_ms) in readings {
        fixture.deliver(&[Report::valid(1, value, [time_ms; 2])]).await;
    }
    let firing = |kind, thing, time_ms| {
        let subject = thing;
        let value = I256::ZERO;
        Firing { kind, number: 0, dropped: 0, thing, subject, value, exponent: 0, timeMs: time_ms, late: true }
    };
    let firings = vec![
        // A reporter's claim about a public thing is not listed.
        firing(FiringKind::Triggered, public, START_MS),
        firing(FiringKind::Triggered, tag, readings[1].1),
        firing(FiringKind::Triggered, tag, readings[2].1),
    ];
    fixture.send(&IPrivateStreams::reportFiringsCall { triggerId: U256::from(2), from: 0, to: 1, firings }).await;
    fixture.wait(1);

    fixture.use_key(OTHER_KEY);
    alarms(&fixture, json!({}), 4).await;
    for (thing, is_private, values) in [(public, false, json!([6.0, 5.0])), (tag, true, json!([null, null]))] {
        let listed = alarms(&fixture, json!({ "thing": thing }), 2).await;
        let column = |name: &str| Value::from_iter(listed.iter().map(|alarm| alarm[name].clone()));
        assert_eq!([column("late"), column("private")], [json!([true, true]), json!([is_private, is_private])]);
        assert_eq!([column("timeMs"), column("value")], [json!([2, 1].map(|it| hex_of(readings[it].1))), values]);
    }
    alarms(&fixture, json!({ "unresolved": true }), 2).await;
    let of_fleet = alarms(&fixture, json!({ "fleet": stream }), 2).await;
    assert!(!json!(of_fleet).to_string().contains("secret"), "{of_fleet:?}");
}
