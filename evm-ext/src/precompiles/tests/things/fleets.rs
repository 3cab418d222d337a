//! Fleets: one Thing Model, and instances that have its owner, gateways and grants.
use super::{
    CONTRACT, Device, OTHER, OWNER, RELAYER, harness, refusal, send, trigger,
    triggers::due,
    vouched::{GATEWAYS, message, vouch},
};
use crate::precompiles::harness::Harness;
use alloy_primitives::{Address, B256, Bytes};
use pervade_chainspec::params::{
    DESCRIPTION_BYTES_MAX, ENROLL_INSTANCES_MAX, FLEET_VALUE_BYTES_MAX, FLEET_VARIABLES_MAX,
};
use pervade_contracts::{
    IThings::{self, TriggerKind, Voucher},
    fleet::instance_name,
};
use pervade_precompiles::things::check_description;

const ID: &str = "urn:example:sensor:{{EUI}}";

fn model(title: &str) -> Bytes {
    let device = Device { id: ID.to_owned(), ..Device::new(1) };
    device.description().replace(r#""T""#, &format!(r#""{title}", "@type": "tm:ThingModel""#)).into_bytes().into()
}

fn registration(title: &str) -> IThings::registerFleetCall {
    IThings::registerFleetCall { id: ID.to_owned(), model: model(title) }
}

pub(super) fn fleet(harness: &mut Harness, gateways: &[Address], least: Voucher) -> B256 {
    let thing = send(harness, OWNER, &registration("Sensor {{EUI}}")).unwrap();
    send(harness, OWNER, &IThings::assignGatewaysCall { thing, gateways: gateways.to_vec() }).unwrap();
    send(harness, OWNER, &IThings::setVoucherCall { thing, least }).unwrap();
    thing
}

fn enrollment(fleet: B256, value: &str) -> IThings::enrollCall {
    IThings::enrollCall { fleet, instances: vec![vec![value.to_owned()]] }
}

pub(super) fn enroll(harness: &mut Harness, by: Address, fleet: B256, value: &str) -> Option<B256> {
    send(harness, by, &enrollment(fleet, value)).unwrap().pop().filter(|thing| !thing.is_zero())
}

#[test]
fn an_instance_is_a_thing_with_the_description_gateways_and_grants_of_its_fleet() {
    let mut harness = harness();
    let fleet = fleet(&mut harness, &[RELAYER], Voucher::Gateway);
    let thing = enroll(&mut harness, OWNER, fleet, "a 1").unwrap();
    assert_eq!(thing, instance_name(fleet, "urn:example:sensor:a%201"));
    send(&mut harness, OWNER, &IThings::updateCall { thing: fleet, description: model("Meter {{EUI}}") }).unwrap();
    let found = send(&mut harness, OTHER, &IThings::thingOfCall { thing }).unwrap();
    assert_eq!((found.id.as_str(), found.owner), ("urn:example:sensor:a%201", OWNER));
    check_description(&found.id, &found.description).unwrap();
    assert!(String::from_utf8_lossy(&found.description).contains("Meter a 1"));

    let watch = IThings::watchCall {
        trigger: IThings::Trigger { thing, property: B256::ZERO, ..trigger(TriggerKind::Published) },
    };
    assert!(refusal(&mut harness, CONTRACT, &watch).is(&IThings::NotAuthorized { caller: CONTRACT }));
    let grant = IThings::grantCall { thing: fleet, consumer: CONTRACT, operations: 8, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    send(&mut harness, CONTRACT, &watch).unwrap();
    assert_eq!(vouch(&mut harness, OTHER, &message(thing, B256::ZERO, "open")), (4, None));
    assert_eq!(vouch(&mut harness, RELAYER, &message(fleet, B256::ZERO, "open")), (1, None), "a fleet says nothing");
    assert_eq!(vouch(&mut harness, RELAYER, &message(thing, B256::ZERO, "open")), (0, Some(Voucher::Gateway)));
    assert_eq!(due(&mut harness), [1]);
    send(&mut harness, OWNER, &IThings::grantCall { thing, operations: 0, ..grant }).unwrap();
    assert!(refusal(&mut harness, CONTRACT, &watch).is(&IThings::NotAuthorized { caller: CONTRACT }));
}

#[test]
fn instances_change_hands_and_end_with_their_fleet() {
    let mut harness = harness();
    let name = fleet(&mut harness, &[RELAYER], Voucher::Gateway);
    let thing = enroll(&mut harness, OWNER, name, "1").unwrap();
    assert!(
        refusal(&mut harness, OWNER, &IThings::transferThingCall { thing, owner: OTHER }).reason().contains("fleet")
    );
    send(&mut harness, OWNER, &IThings::retireCall { thing: name }).unwrap();
    assert_eq!(fleet(&mut harness, &[RELAYER], Voucher::Gateway), name);
    assert!(refusal(&mut harness, OWNER, &IThings::thingOfCall { thing }).is(&IThings::UnknownThing { thing }));
    assert_eq!(enroll(&mut harness, OWNER, name, "1"), Some(thing));
    send(&mut harness, OWNER, &IThings::transferThingCall { thing: name, owner: OTHER }).unwrap();
    let found = send(&mut harness, OWNER, &IThings::thingOfCall { thing }).unwrap();
    assert_eq!((found.owner, found.generation), (OTHER, 2));
    assert!(refusal(&mut harness, OWNER, &IThings::retireCall { thing }).is(&IThings::NotAuthorized { caller: OWNER }));
    assert!(refusal(&mut harness, OWNER, &enrollment(name, "2")).is(&IThings::NotAuthorized { caller: OWNER }));
}

#[test]
fn gateways_enroll_what_the_rule_admits_and_nothing_that_the_owner_removed() {
    let mut harness = harness();
    let fleet = fleet(&mut harness, &[RELAYER], Voucher::Gateway);
    assert_eq!(enroll(&mut harness, RELAYER, fleet, "a1"), None);
    let rule = IThings::setAdmissionCall { fleet, places: 2, prefix: "urn:example:sensor:a".to_owned() };
    assert!(refusal(&mut harness, RELAYER, &rule).is(&IThings::NotAuthorized { caller: RELAYER }));
    send(&mut harness, OWNER, &rule).unwrap();
    let thing = enroll(&mut harness, RELAYER, fleet, "a1").unwrap();
    send(&mut harness, OWNER, &IThings::retireCall { thing }).unwrap();
    let taken = ["a1", "b1", "a2", "a3"].map(|value| enroll(&mut harness, RELAYER, fleet, value).is_some());
    assert_eq!(taken, [false, false, true, false]);
    let things = ["a1", "a2", "a3"].map(|value| instance_name(fleet, &ID.replace("{{EUI}}", value))).to_vec();
    let found = send(&mut harness, OTHER, &IThings::instancesOfCall { things }).unwrap();
    let found: Vec<_> = found.into_iter().map(|instance| (instance.fleet, instance.values.concat())).collect();
    assert_eq!(found, [(fleet, String::new()), (fleet, "a2".to_owned()), (B256::ZERO, String::new())]);
}

#[test]
fn where_two_thirds_are_asked_for_one_gateway_enrolls_nothing() {
    let mut harness = harness();
    let fleet = fleet(&mut harness, &GATEWAYS, Voucher::Gateways);
    send(&mut harness, OWNER, &IThings::setAdmissionCall { fleet, places: 9, prefix: String::new() }).unwrap();
    let taken = [3, 3, 3, 0, 1, 2].map(|place| enroll(&mut harness, GATEWAYS[place], fleet, "1").is_some());
    assert_eq!(taken, [false, false, false, false, true, false]);
    assert_eq!(send(&mut harness, OTHER, &IThings::admissionOfCall { fleet }).unwrap().places, 8);
}

#[test]
fn models_and_enrollments_end_at_their_limits() {
    let mut harness = harness();
    let variables = |count: usize| (1..count).map(|number| format!("{{{{V{number}}}}}")).collect::<String>();
    let too_long = "{{EUI}}".repeat(DESCRIPTION_BYTES_MAX / FLEET_VALUE_BYTES_MAX);
    for wrong in [
        registration(&variables(FLEET_VARIABLES_MAX + 1)),
        registration(&too_long),
        IThings::registerFleetCall { id: "urn:example:sensor".to_owned(), ..registration("T") },
        IThings::registerFleetCall { model: Device::new(1).description().into_bytes().into(), ..registration("T") },
    ] {
        refusal(&mut harness, OWNER, &wrong);
    }
    let fleet = send(&mut harness, OWNER, &registration(&variables(FLEET_VARIABLES_MAX))).unwrap();
    refusal(&mut harness, OWNER, &IThings::updateCall { thing: fleet, description: model("T") });
    refusal(&mut harness, OWNER, &enrollment(fleet, "too few"));
    let longest = |number: usize| vec![format!("{number:0FLEET_VALUE_BYTES_MAX$}"); FLEET_VARIABLES_MAX];
    let many = |count: usize| IThings::enrollCall { fleet, instances: (0..count).map(longest).collect() };
    refusal(&mut harness, OWNER, &many(ENROLL_INSTANCES_MAX + 1));
    assert_eq!(send(&mut harness, OWNER, &many(ENROLL_INSTANCES_MAX)).unwrap().len(), ENROLL_INSTANCES_MAX);
}
