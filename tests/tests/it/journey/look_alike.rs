//! Tests that an attacker's observations stay attributed to the attacker, even when they use another thing's subject
//! and model, or a look-alike model.
use super::parties::{connect, party, stop};
use alloy_primitives::{B256, TxKind, U256, keccak256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_storage::{HistoryMode, Receipt};
use pervade_tests::journey::{
    ACTION, InProcessChain, SigningDevice,
    abi::{
        ISemantics::{self, Format},
        IThings,
    },
    above, commander, events,
};

const MODEL: &str = r#"{"iri":"urn:example:room","properties":[{"iri":"urn:example:t","unit":"Cel","exponent":-2}]}"#;
/// A model with the same IRIs but a different range, and therefore a different ID.
const LOOK_ALIKE: &str =
    r#"{"iri":"urn:example:room","properties":[{"iri":"urn:example:t","unit":"Cel","exponent":-2,"minimum":-273}]}"#;
const PROGRAM: &str = r#"{"observations":[{"property":"urn:example:t","value":"$.t"}]}"#;
/// A mapping that reads the subject from the payload.
const SUBJECT_PROGRAM: &str = r#"{"subject":"$.about","observations":[{"property":"urn:example:t","value":"$.t"}]}"#;
const HOT: &[u8] = br#"{"t":99}"#;

struct House {
    chain: InProcessChain,
    attacker: PrivateKeySigner,
    owner: PrivateKeySigner,
    sensor: SigningDevice,
    model: B256,
    look_alike: B256,
    /// A JSON mapping for the real model.
    mapping: B256,
    /// A JSON mapping for the look-alike model.
    look_alike_mapping: B256,
    /// A JSON mapping for the real model that reads the subject from the payload.
    subject_mapping: B256,
}

impl House {
    fn new() -> Self {
        let [owner, attacker, gateway] = ["owner", "attacker", "gateway"].map(party);
        let mut chain = InProcessChain::new(&[&owner, &attacker, &gateway], HistoryMode::Archive);
        let model = chain.define_model(&owner, MODEL);
        let look_alike = chain.define_model(&attacker, LOOK_ALIKE);
        assert_ne!(model, look_alike);
        let mapping = chain.define_mapping(&owner, model, Format::Json, PROGRAM);
        let look_alike_mapping = chain.define_mapping(&attacker, look_alike, Format::Json, PROGRAM);
        let subject_mapping = chain.define_mapping(&attacker, model, Format::Json, SUBJECT_PROGRAM);
        let sensor = SigningDevice::new(chain.domain(), owner.address(), "urn:example:room:sensor");
        let contract = chain.create(&owner, &commander(ACTION, &stop(sensor.thing(), chain.now_s() + 100_000)));
        connect(&mut chain, &owner, &sensor, &gateway, contract);
        let create = IThings::createTriggerCall { trigger: above(sensor.thing(), model, "urn:example:t", 30) };
        let wei = U256::from(1_000_000_000_000_000_000u128);
        assert!(chain.try_send(&owner, TxKind::Call(contract), wei, create.abi_encode())[0].success());
        Self { chain, attacker, owner, sensor, model, look_alike, mapping, look_alike_mapping, subject_mapping }
    }

    /// Returns the values in the sensor's history whose source is the sensor itself.
    fn sensor_values(&self) -> Vec<String> {
        let thing = self.sensor.thing();
        self.chain
            .asset_history(thing)
            .into_iter()
            .filter(|entry| entry.source == thing)
            .map(|entry| entry.value)
            .collect()
    }

    fn publish_reading(&mut self, sequence: u64, mapping: B256, payload: &[u8]) -> Vec<Receipt> {
        let message = self.sensor.message(sequence, self.chain.now_ms(), mapping, payload);
        self.chain.send(&self.owner, THINGS_ADDRESS, &message)
    }
}

fn firings(receipts: &[Receipt]) -> usize {
    events::<IThings::Triggered>(receipts).len()
}

#[test]
fn attacker_cannot_change_a_triggers_input_or_fire_it() {
    let mut house = House::new();
    house.publish_reading(1, house.mapping, br#"{"t":20}"#);
    let before = house.sensor_values();
    assert_eq!(before, ["20"]);
    let thing = house.sensor.thing();
    let mut receipts = Vec::new();

    // The attacker records values for the same subject, with the real and the look-alike model.
    for mapping in [house.mapping, house.look_alike_mapping] {
        let record = ISemantics::recordCall { mappingId: mapping, subject: thing, payload: HOT.into() };
        receipts.extend(house.chain.send(&house.attacker, SEMANTICS_ADDRESS, &record));
    }
    // The attacker's own thing reports a value with the sensor as its subject.
    let other = SigningDevice::new(house.chain.domain(), house.attacker.address(), "urn:example:attacker");
    receipts.extend(house.chain.send(&house.attacker, THINGS_ADDRESS, &other.register()));
    let payload = format!("{{\"about\":\"{thing}\",\"t\":99}}");
    let message = other.message(1, house.chain.now_ms(), house.subject_mapping, payload.as_bytes());
    receipts.extend(house.chain.send(&house.attacker, THINGS_ADDRESS, &message));
    // The attacker forges a message from the sensor without its key.
    let mut forged = other.message(2, house.chain.now_ms(), house.mapping, HOT);
    forged.message.thing = thing;
    let rejected = house.chain.try_send(&house.attacker, TxKind::Call(THINGS_ADDRESS), U256::ZERO, forged.abi_encode());
    assert!(!rejected[0].success());
    // A real message that is decoded with the look-alike model does not affect the real model.
    let message = house.sensor.message(3, house.chain.now_ms(), house.look_alike_mapping, HOT);
    receipts.extend(house.chain.send(&house.attacker, THINGS_ADDRESS, &message));
    // The attacker tries to bind an event to the sensor's mapping.
    let bind = ISemantics::bindEventCall {
        emitter: house.attacker.address(),
        topic0: keccak256("E(bytes32,int256)"),
        mappingId: house.mapping,
        deployment: Default::default(),
    };
    let rejected =
        house.chain.try_send(&house.attacker, TxKind::Call(SEMANTICS_ADDRESS), U256::ZERO, bind.abi_encode());
    assert!(!rejected[0].success(), "a JSON mapping must not be bound to an event");

    for _ in 0..3 {
        receipts.extend(house.chain.produce(Vec::new()));
    }
    assert_eq!(firings(&receipts), 0);
    let from_sensor = house.sensor_values();
    assert_eq!(from_sensor, ["20", "99"], "the sensor is the source of its look-alike reading too");
    let asset_history = house.chain.asset_history(thing);
    let other_sources: Vec<_> =
        asset_history.iter().filter(|entry| entry.source != thing).map(|entry| entry.source).collect();
    let attacker = house.attacker.address().into_word();
    assert_eq!(other_sources, [attacker, attacker, other.thing()], "the history names the source of each observation");
    assert_ne!(house.model, house.look_alike);

    // A real reading from the sensor fires the trigger once.
    let receipts = house.publish_reading(4, house.mapping, br#"{"t":31}"#);
    assert_eq!(firings(&receipts), 1);
}
