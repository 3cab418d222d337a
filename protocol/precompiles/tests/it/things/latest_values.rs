//! Tests of the packed latest values and of the `Observed` log.
use super::{Device, OTHER, OWNER, RELAYER, harness, send, transfer};
use alloy_primitives::{B256, Bytes, I256, U256, keccak256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{
    IPrecompile,
    ISemantics::{self, Observed, TrustLevel, ValueKind},
    IThings, Rules,
};
use pervade_evm_ext::test_utils::{Failure, Harness, START};
use pervade_semantics::SemanticModel;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::collections::BTreeMap;

const NOW_MS: u64 = START * 1_000;
const CLIMATE: &[u8] = include_bytes!("../../../../../contracts/models/climate/model.json");

/// A thing whose messages are either signed or attested by [`RELAYER`], with a mapping that reads property `i` from the
/// member `vi`.
struct Sensor {
    harness: Harness,
    device: Device,
    model: B256,
    mapping: B256,
    sequence: u64,
}

impl Sensor {
    fn new(properties: &[ISemantics::Property]) -> Self {
        let mut harness = harness();
        let device = Device::new(1);
        let definition = ISemantics::defineModelCall { iri: "urn:model".into(), properties: properties.to_vec() };
        let model = semantics(&mut harness, &definition).unwrap();
        let rules = properties.iter().enumerate().map(|(index, ISemantics::Property { iri, kind, .. })| match kind {
            ValueKind::Position => {
                format!(
                    r#"{{"property":"{iri}","position":{{"latitude":"$.v{index}[0]","longitude":"$.v{index}[1]"}}}}"#
                )
            }
            _ => format!(r#"{{"property":"{iri}","value":"$.v{index}"}}"#),
        });
        let program = format!(r#"{{"observations":[{}]}}"#, rules.collect::<Vec<_>>().join(",")).into_bytes().into();
        let definition = ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program };
        let mapping = semantics(&mut harness, &definition).unwrap();
        device.register(&mut harness);
        let thing = device.thing();
        let minimum = IThings::TrustLevel::Gateway;
        send(&mut harness, OWNER, &IThings::assignGatewaysCall { thing, gateways: vec![RELAYER] }).unwrap();
        send(&mut harness, OWNER, &IThings::setMinTrustLevelCall { thing, minimum }).unwrap();
        Self { harness, device, model, mapping, sequence: 0 }
    }

    /// Publishes a message and returns its only `Observed` log.
    fn publish(&mut self, payload: &str, time_ms: u64, trust_level: TrustLevel) -> Observed {
        self.sequence += 1;
        let mut message = self.device.mapped_message(1, self.sequence, time_ms, self.mapping, payload.as_bytes());
        if trust_level == TrustLevel::Gateway {
            message.signature = Bytes::new();
        }
        send(&mut self.harness, RELAYER, &IThings::publishCall { message }).unwrap();
        let logs: Vec<_> = self.harness.logs.iter().filter_map(Observed::from_log).collect();
        let [log] = <[Observed; 1]>::try_from(logs).unwrap();
        assert_eq!((log.source, log.trustLevel, log.possibleDuplicate), (self.device.thing(), trust_level, false));
        log
    }

    fn latest(&mut self, property: B256) -> Result<(ISemantics::Observation, TrustLevel), Failure> {
        let source = self.device.thing();
        let subject = self.device.thing();
        let model = self.model;
        let value = semantics(&mut self.harness, &ISemantics::latestCall { source, subject, model, property });
        let level = semantics(&mut self.harness, &ISemantics::trustLevelOfCall { source, subject, model, property });
        assert_eq!(value.is_ok(), level.is_ok());
        Ok((value?, level?))
    }

    /// Returns the number of slots that the Semantics precompile uses.
    fn slots(&self) -> usize {
        self.harness.changes().accounts[&SEMANTICS_ADDRESS].storage.values().filter(|value| !value.is_zero()).count()
    }
}

fn semantics<C: SolCall>(harness: &mut Harness, call: &C) -> Result<C::Return, Failure> {
    harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, call)
}

/// Returns a random value as JSON, and as the `number` and `data` of its observation.
fn random_value(random: &mut StdRng, kind: ValueKind) -> (String, I256, Vec<u8>) {
    match kind {
        ValueKind::Bool => {
            let flag = random.random::<bool>();
            (flag.to_string(), I256::from_raw(U256::from(flag)), Vec::new())
        }
        ValueKind::Text | ValueKind::Bytes => {
            let text = random.random_range('a'..='z').to_string().repeat([0, 1, 31, 32, 80][random.random_range(0..5)]);
            (format!("{text:?}"), I256::ZERO, text.into_bytes())
        }
        ValueKind::Position => {
            let degrees = [random.random_range(-90..=90_i128), random.random_range(-180..=180)];
            let halves = degrees.map(|degrees| (degrees * 10_000_000).to_be_bytes());
            (format!("{degrees:?}"), I256::from_raw(U256::from_be_slice(halves.as_flattened())), Vec::new())
        }
        _ => {
            let number = I256::from_raw(U256::from_limbs(random.random())).asr(random.random_range(0..256));
            (number.to_string(), number, Vec::new())
        }
    }
}

#[test]
fn value_dated_in_the_future_hides_no_reading() {
    let iri = "urn:level".to_owned();
    let property = keccak256(&iri);
    let minimum = I256::MIN;
    let maximum = I256::MAX;
    let kind = ValueKind::Number;
    let unit = "1".into();
    let level = ISemantics::Property { property, iri, kind, unit, exponent: 0, minimum, maximum };
    for (ahead_ms, expected) in
        [(Rules::LATEST.limits.observed_ahead_ms_max, 1), (Rules::LATEST.limits.observed_ahead_ms_max + 1, 2)]
    {
        let mut sensor = Sensor::new(std::slice::from_ref(&level));
        let program = r#"{"time":{"path":"$.at","format":"unix-ms","tolerance":{"future":86400}},
            "observations":[{"property":"urn:level","value":"$.v0"}]}"#;
        let model = sensor.model;
        let format = ISemantics::Format::Json;
        let definition = ISemantics::defineMappingCall { model, format, program: program.into() };
        sensor.mapping = semantics(&mut sensor.harness, &definition).unwrap();
        for (number, time_ms) in [(1, NOW_MS + ahead_ms), (2, NOW_MS)] {
            sensor.publish(&format!(r#"{{"v0":{number},"at":{time_ms}}}"#), NOW_MS, TrustLevel::Gateway);
        }
        assert_eq!(sensor.latest(property).unwrap().0.number, I256::unchecked_from(expected));
    }
}

#[test]
fn latest_values_match_a_table_of_the_newest_value_per_property() {
    use ValueKind::{Bool, Bytes, Number, Position, Text};
    let mut random = StdRng::seed_from_u64(1);
    // The properties span two pages.
    let kinds = [Number, Text, Position, Bool, Number, Bytes, Number, Number, Text, Number, Position];
    let property = |(index, kind)| {
        let iri = format!("urn:p{index}");
        let minimum = I256::MIN;
        let maximum = I256::MAX;
        ISemantics::Property { property: keccak256(&iri), iri, kind, unit: "".into(), exponent: 0, minimum, maximum }
    };
    let properties: Vec<_> = kinds.into_iter().enumerate().map(property).collect();
    let mut sensor = Sensor::new(&properties);
    let mut table = BTreeMap::<B256, (ISemantics::Observation, TrustLevel)>::new();
    for step in 0..200 {
        // Times often repeat or go backward.
        let time_ms = NOW_MS - 1_000_000 + 1_000 * (step / 2 + random.random_range(0..5));
        let trust_level = if random.random() { TrustLevel::Device } else { TrustLevel::Gateway };
        let mut members = Vec::new();
        let mut expected = Vec::new();
        let certain = random.random_range(0..kinds.len());
        let share = random.random_range(0.0..1.0);
        for (index, &ISemantics::Property { property, kind, .. }) in properties.iter().enumerate() {
            if index == certain || random.random_bool(share) {
                let (json, number, data) = random_value(&mut random, kind);
                members.push(format!(r#""v{index}":{json}"#));
                expected.push(ISemantics::Observation {
                    subject: sensor.device.thing(),
                    property,
                    kind,
                    number,
                    exponent: if kind == Position { -7 } else { 0 },
                    data: data.into(),
                    unit: String::new(),
                    timeMs: time_ms,
                    timeSource: ISemantics::TimeSource::Message,
                });
            }
        }
        let log = sensor.publish(&format!("{{{}}}", members.join(",")), time_ms, trust_level);
        assert_eq!(log.observations(), expected);
        for observation in expected {
            if table.get(&observation.property).is_none_or(|(known, _)| known.timeMs <= time_ms) {
                table.insert(observation.property, (observation, trust_level));
            }
        }
        for ISemantics::Property { property, .. } in &properties {
            match sensor.latest(*property) {
                Ok(found) => assert_eq!(Some(&found), table.get(property)),
                Err(failure) => assert!(failure.is(&IPrecompile::NoValue {}) && !table.contains_key(property)),
            }
        }
    }
}

#[test]
fn climate_values_share_one_slot() {
    let model = SemanticModel::parse(CLIMATE).unwrap();
    let properties = model.properties().iter().map(|property| ISemantics::Property {
        property: property.id,
        iri: property.iri.clone(),
        kind: ValueKind::Number,
        unit: property.unit.clone(),
        exponent: property.exponent,
        minimum: property.minimum,
        maximum: property.maximum,
    });
    let mut sensor = Sensor::new(&properties.collect::<Vec<_>>());
    let before = sensor.slots();
    // The largest values, two of them a day older than the others.
    sensor.publish(r#"{"v3":100,"v4":1000000}"#, NOW_MS - 86_400_000, TrustLevel::Device);
    sensor.publish(r#"{"v0":200,"v1":100,"v2":200000}"#, NOW_MS - 60_000, TrustLevel::Gateway);
    assert_eq!(sensor.slots(), before + 1);
}

#[test]
fn new_owner_does_not_inherit_the_latest_values() {
    let iri = "urn:level".to_owned();
    let property = keccak256(&iri);
    let kind = ValueKind::Number;
    let unit = "1".into();
    let level = ISemantics::Property { property, iri, kind, unit, exponent: 0, minimum: I256::MIN, maximum: I256::MAX };
    let mut sensor = Sensor::new(&[level]);
    let thing = sensor.device.thing();
    sensor.publish(r#"{"v0":1}"#, NOW_MS, TrustLevel::Device);
    transfer(&mut sensor.harness, thing, OWNER, OTHER);
    assert!(sensor.latest(property).unwrap_err().is(&IPrecompile::NoValue {}));

    // The previous owner's value does not hide an older reading either.
    let minimum = IThings::TrustLevel::Gateway;
    send(&mut sensor.harness, OTHER, &IThings::assignGatewaysCall { thing, gateways: vec![RELAYER] }).unwrap();
    send(&mut sensor.harness, OTHER, &IThings::setMinTrustLevelCall { thing, minimum }).unwrap();
    sensor.publish(r#"{"v0":2}"#, NOW_MS - 1_000, TrustLevel::Gateway);
    assert_eq!(sensor.latest(property).unwrap().0.number, I256::unchecked_from(2));

    send(&mut sensor.harness, OTHER, &IThings::retireCall { thing }).unwrap();
    assert!(sensor.latest(property).unwrap_err().is(&IPrecompile::NoValue {}));
}
