//! Tests that an owner and an ID resolve to one thing, whatever its kind and history.
use super::{Device, OTHER, OWNER, RELAYER, harness, revert_of, send, transfer};
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_contracts::{
    IPrecompile::{Limit, LimitExceeded},
    IThings::{self, KeyType},
    Rules, thing_name,
};
use pervade_evm_ext::test_utils::{Failure, Harness};

const DESCRIPTION: &str = r#"{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "T",
    "securityDefinitions": {"n": {"scheme": "nosec"}}, "security": "n",
    "properties": {"temp": {"forms": [{"href": "http://t.example/temp"}]}}}"#;

pub(super) fn keyless(id: &str) -> IThings::registerCall {
    let key = Bytes::new();
    let possession = Bytes::new();
    IThings::registerCall {
        id: id.into(),
        keyType: KeyType::None,
        key,
        description: DESCRIPTION.as_bytes().into(),
        possession,
    }
}

pub(super) fn fleet(id: &str) -> IThings::registerFleetCall {
    let model = DESCRIPTION.replacen('{', r#"{"@type": "tm:ThingModel", "#, 1);
    IThings::registerFleetCall { id: id.into(), model: model.into_bytes().into() }
}

pub(super) fn enrollment(fleet: B256, value: &str) -> IThings::enrollCall {
    IThings::enrollCall { fleet, instances: vec![vec![value.into()]] }
}

fn resolve(harness: &mut Harness, owner: Address, id: &str) -> Result<B256, Failure> {
    send(harness, RELAYER, &IThings::resolveCall { owner, id: id.into() })
}

#[track_caller]
fn assert_unknown(harness: &mut Harness, owner: Address, id: &str) {
    assert!(resolve(harness, owner, id).unwrap_err().is(&IThings::UnknownId { owner }), "{id}");
}

#[test]
fn every_kind_resolves_for_its_current_owner_only() {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    let plain = send(&mut harness, OWNER, &keyless("urn:x:plain")).unwrap();
    let group = send(&mut harness, OWNER, &fleet("urn:x:meter:{{N}}")).unwrap();
    let instance = send(&mut harness, OWNER, &enrollment(group, "1")).unwrap()[0];
    assert_eq!(plain, thing_name(OWNER, "urn:x:plain"));
    let entries = [device.thing(), plain, group];
    let all = [
        (&*device.id, device.thing()),
        ("urn:x:plain", plain),
        ("urn:x:meter:{{N}}", group),
        ("urn:x:meter:1", instance),
    ];
    for (owner, next) in [(OWNER, OTHER), (OTHER, OWNER), (OWNER, OTHER)] {
        for (id, thing) in all {
            assert_eq!(resolve(&mut harness, owner, id), Ok(thing), "{id}");
            assert_unknown(&mut harness, next, id);
        }
        assert_unknown(&mut harness, owner, "urn:x:meter:2");
        entries.into_iter().for_each(|thing| transfer(&mut harness, thing, owner, next));
    }
    for thing in entries {
        send(&mut harness, OTHER, &IThings::retireCall { thing }).unwrap();
    }
    all.into_iter().for_each(|(id, _)| assert_unknown(&mut harness, OTHER, id));
}

#[test]
fn another_account_can_neither_squat_nor_shadow_an_id() {
    let mut harness = harness();
    let device = Device::new(7);
    let squatter = Device { id: device.id.clone(), signer: Device::new(8).signer };
    let copy = send(&mut harness, OTHER, &squatter.registration(OTHER)).unwrap();
    assert_unknown(&mut harness, OWNER, &device.id);
    send(&mut harness, OTHER, &IThings::offerTransferCall { thing: copy, to: OWNER }).unwrap();
    device.register(&mut harness);
    assert_eq!(resolve(&mut harness, OWNER, &device.id), Ok(device.thing()));
    let accept = IThings::acceptTransferCall { thing: copy, offer: 1, description: DESCRIPTION.as_bytes().into() };
    assert!(revert_of(&mut harness, OWNER, &accept).is(&IThings::IdInUse { thing: device.thing() }));
}

#[test]
fn an_id_stays_with_the_thing_that_its_owner_has_had_the_longest() {
    let id = "urn:x:meter:1";
    let mut harness = harness();
    // These are the oldest, but the owner gets them later.
    let received = send(&mut harness, OTHER, &fleet("urn:x:meter:{{A}}")).unwrap();
    let second = send(&mut harness, OTHER, &enrollment(received, "1")).unwrap()[0];
    let early_fleet = send(&mut harness, OWNER, &fleet("urn:x:meter:{{B}}")).unwrap();
    harness.next_block(1);
    let late_fleet = send(&mut harness, OWNER, &fleet("urn:x:meter:{{C}}")).unwrap();
    let first = send(&mut harness, OWNER, &enrollment(late_fleet, "1")).unwrap()[0];
    harness.next_block(1);
    transfer(&mut harness, received, OTHER, OWNER);
    harness.next_block(1);
    let third = send(&mut harness, OWNER, &keyless(id)).unwrap();
    harness.next_block(1);
    let fourth = send(&mut harness, OWNER, &enrollment(early_fleet, "1")).unwrap()[0];
    harness.next_block(1);
    send(&mut harness, OWNER, &IThings::updateCall { thing: third, description: DESCRIPTION.as_bytes().into() })
        .unwrap();

    for thing in [first, second, third, fourth] {
        assert_eq!(resolve(&mut harness, OWNER, id), Ok(thing));
        send(&mut harness, OWNER, &IThings::retireCall { thing }).unwrap();
    }
    assert_unknown(&mut harness, OWNER, id);
}

#[test]
fn only_the_last_owner_registers_a_transferred_thing_again() {
    let mut harness = harness();
    let call = keyless("urn:x:cellar");
    let thing = send(&mut harness, OWNER, &call).unwrap();
    transfer(&mut harness, thing, OWNER, OTHER);
    assert!(revert_of(&mut harness, OTHER, &call).is(&IThings::IdInUse { thing }));
    send(&mut harness, OTHER, &IThings::retireCall { thing }).unwrap();
    assert!(revert_of(&mut harness, OWNER, &call).is(&IThings::IdInUse { thing }));
    assert_eq!(send(&mut harness, OTHER, &call), Ok(thing));
    assert_eq!(send(&mut harness, OTHER, &IThings::thingOfCall { thing }).unwrap().generation, 3);
    // Once the thing has moved on, the ID is free in the namespace that it passed through.
    transfer(&mut harness, thing, OTHER, RELAYER);
    assert_eq!(send(&mut harness, OTHER, &call), Ok(thing_name(OTHER, &call.id)));
}

#[test]
fn an_id_is_not_empty_and_resolves_up_to_its_limit() {
    let mut harness = harness();
    let most = Rules::LATEST.limits.thing_id_bytes_max;
    let longest = format!("{:x<most$}", "urn:");
    let thing = send(&mut harness, OWNER, &keyless(&longest)).unwrap();
    assert_eq!(resolve(&mut harness, OWNER, &longest), Ok(thing));
    let exceeded = LimitExceeded { limit: Limit::IdBytes, maximum: U256::from(most) };
    for id in [String::new(), longest + "x"] {
        assert!(revert_of(&mut harness, OWNER, &keyless(&id)).is(&exceeded), "{id}");
    }
}

#[test]
fn a_thing_that_its_owner_receives_does_not_collide_with_itself() {
    let mut harness = harness();
    let thing = send(&mut harness, OWNER, &keyless("urn:x:1")).unwrap();
    transfer(&mut harness, thing, OWNER, OWNER);
    assert_eq!(resolve(&mut harness, OWNER, "urn:x:1"), Ok(thing));
}

#[test]
fn thing_without_a_key_has_no_proof_of_possession() {
    let mut harness = harness();
    for wrong in [
        IThings::registerCall { key: Device::new(1).key(), ..keyless("urn:x:1") },
        IThings::registerCall { keyType: KeyType::Secp256k1, ..keyless("urn:x:1") },
        IThings::registerCall { possession: vec![1; 32].into(), ..keyless("urn:x:1") },
    ] {
        assert!(revert_of(&mut harness, OWNER, &wrong).is(&IThings::InvalidProof {}));
    }
}

#[test]
fn fleets_of_one_owner_are_limited() {
    let mut harness = harness();
    let numbered = |number: usize| fleet(&format!("urn:x:{number}:{{{{N}}}}"));
    let fleets: Vec<_> = (0..Rules::LATEST.limits.owner_fleets_max)
        .map(|number| send(&mut harness, OWNER, &numbered(number)).unwrap())
        .collect();
    let exceeded =
        LimitExceeded { limit: Limit::OwnerFleets, maximum: U256::from(Rules::LATEST.limits.owner_fleets_max) };
    assert!(revert_of(&mut harness, OWNER, &numbered(Rules::LATEST.limits.owner_fleets_max)).is(&exceeded));
    let instance =
        send(&mut harness, OWNER, &enrollment(fleets[Rules::LATEST.limits.owner_fleets_max - 1], "a")).unwrap()[0];
    send(&mut harness, OWNER, &IThings::retireCall { thing: fleets[0] }).unwrap();
    send(&mut harness, OWNER, &numbered(Rules::LATEST.limits.owner_fleets_max)).unwrap();
    assert_eq!(
        resolve(&mut harness, OWNER, &format!("urn:x:{}:a", Rules::LATEST.limits.owner_fleets_max - 1)),
        Ok(instance)
    );
}
