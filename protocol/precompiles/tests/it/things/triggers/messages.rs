//! Tests of triggers that deliver whole messages.
use super::{super::Device, recording::*, *};
use pervade_chainspec::Rules;
use pervade_contracts::{
    IPrecompile::NotAuthorized,
    ISemantics::{DecodedMessage, Observation, TimeSource},
};

/// Returns the temperature of each whole message in whole degrees.
fn values(calls: &[Call]) -> Vec<i64> {
    let messages = calls.iter().filter(|call| call.firing.number != 0).map(|call| call.message.as_ref().unwrap());
    messages.map(|message| message.values[0].number.as_i64() / 100).collect()
}

/// Returns a world whose contract fails for the first device of a fleet, and has a failed message of that device.
fn blocked() -> (World, U256, [B256; 2]) {
    let mut world = World::recording(ProtocolVersion::LATEST);
    let (fleet, devices) = world.fleet();
    let id = world.watch_messages(fleet);
    world.fail_for(Some(devices[0]));
    world.report_of(devices[0], &[(1, 1)]);
    assert_eq!(world.settle(), []);
    (world, id, devices)
}

/// Defines a mapping for `{"t": degrees, "s": text, "ms": time}`.
fn define_text_mapping(world: &mut World) -> B256 {
    let property = |iri: &str, kind, unit: &str| ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind,
        unit: unit.into(),
        exponent: 0,
        minimum: I256::MIN,
        maximum: I256::MAX,
    };
    let properties = vec![property(TEMPERATURE, ValueKind::Number, "Cel"), property("urn:state", ValueKind::Text, "")];
    let define = ISemantics::defineModelCall { iri: "urn:machine".into(), properties };
    world.model = world.harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &define).unwrap();
    let time = r#""time": {"path": "$.ms", "format": "unix-ms"}"#;
    world.define_mapping(&format!(
        r#"{{"observations": [{{"property": "urn:temperature", "value": "$.t", "unit": "Cel", {time}}},
            {{"property": "urn:state", "value": "$.s", {time}}}]}}"#
    ))
}

#[test]
fn contract_gets_every_value_with_its_unit_time_trust_and_sequence_number() {
    let mut world = World::recording(ProtocolVersion::LATEST);
    let mapping = define_text_mapping(&mut world);
    let device = Device::new(8);
    let thing = world.second_thing();
    world.watch_messages(thing);
    for (sequence, second) in [(6, 60), (1, 10)] {
        let payload = format!(r#"{{"t":-85,"s":"fault","ms":{}}}"#, ms(second));
        world.publish(vec![device.mapped_message(1, sequence, ms(second + 1), mapping, payload.as_bytes())]);
    }

    let expected = |sequence, second, late| {
        let temperature = Observation {
            subject: thing,
            property: keccak256(TEMPERATURE),
            kind: ValueKind::Number,
            number: int(-85),
            exponent: 0,
            data: Bytes::new(),
            unit: "Cel".into(),
            timeMs: ms(second),
            timeSource: TimeSource::Payload,
        };
        let state = Observation {
            property: keccak256("urn:state"),
            kind: ValueKind::Text,
            number: I256::ZERO,
            data: Bytes::from_static(b"fault"),
            unit: String::new(),
            ..temperature.clone()
        };
        Some(DecodedMessage {
            thing,
            mappingId: mapping,
            trustLevel: ISemantics::TrustLevel::Device,
            sequence,
            timeMs: ms(second),
            late,
            possibleDuplicate: false,
            values: vec![temperature, state],
        })
    };
    let messages = Vec::from_iter(world.settle().into_iter().map(|call| call.message));
    assert_eq!(messages, [expected(6, 60, false), expected(1, 10, true)]);
}

#[test]
fn failed_message_holds_up_only_its_device_until_a_retry_succeeds() {
    let (mut world, id, devices) = blocked();
    world.create(Trigger { startTime: START, ..world.on_thing(TriggerKind::AtTime) });
    for second in 2..=100 {
        world.report_of(devices[0], &[(second, second as i64)]);
    }
    world.report_of(devices[1], &[(1, -1)]);
    assert_eq!(Vec::from_iter(world.settle().iter().map(|call| call.firing.thing)), [devices[1], world.thing]);
    let state = world.delivery(id);
    assert_eq!((state.failed, state.blocked), (1, 100));

    // The first retry is due after 10 seconds, and the second 20 seconds later.
    world.harness.start_block(10);
    assert_eq!(world.settle(), []);
    world.fail_for(None);
    world.harness.start_block(19);
    assert_eq!(world.settle(), []);
    world.harness.start_block(1);
    assert_eq!(values(&world.settle()), Vec::from_iter(1..=100));
    let state = world.delivery(id);
    assert_eq!((state.failed, state.blocked), (0, 0));
    assert!(world.is_idle());
}

#[test]
fn operator_skips_a_message_and_the_contract_learns_of_it_first() {
    let (mut world, id, devices) = blocked();
    world.report_of(devices[0], &[(2, 2)]);
    world.settle();
    world.fail_for(None);

    let skip = |number| IThings::skipFiringCall { triggerId: id, number };
    world.assert_reverts(OTHER, &skip(1), &NotAuthorized { caller: OTHER });
    world.send(CONTRACT, &IThings::setOperatorCall { operator: OTHER });
    world.assert_reverts(OTHER, &skip(2), &IThings::NotFailed { triggerId: id, number: 2 });
    world.send(OTHER, &skip(1));
    let calls = world.settle();
    assert_eq!(kinds(&firings_of(&calls)), [FiringKind::Skipped, FiringKind::Triggered]);
    assert_eq!((calls[0].firing.thing, values(&calls)), (devices[0], vec![2]));
}

#[test]
fn failed_message_outlives_the_end_of_its_trigger_unless_the_contract_deletes_that() {
    for (deleter, expected) in [(OWNER, vec![1]), (CONTRACT, vec![])] {
        let (mut world, id, _) = blocked();
        world.send(deleter, &IThings::deleteTriggerCall { triggerId: id });
        world.fail_for(None);
        world.harness.start_block(10);
        assert_eq!(values(&world.settle()), expected);
        assert!(world.is_idle());
    }
}

#[test]
fn message_beyond_the_size_limit_causes_a_notice() {
    let mut world = World::recording(ProtocolVersion::LATEST);
    define_text_mapping(&mut world);
    world.mapping = world.define_mapping(
        r#"{"observations": [{"property": "urn:state", "each": "$.s", "subject": "@", "value": "$.text"}]}"#,
    );
    world.watch_messages(world.thing);
    // Each value has a text of 200 bytes, and takes about 280.
    let limit = Rules::LATEST.limits.whole_message_bytes_max;
    for (count, kind) in [(limit / 300, FiringKind::Triggered), (limit / 200, FiringKind::Skipped)] {
        let subjects = Vec::from_iter((0..count).map(|number| format!(r#""urn:{number}""#))).join(",");
        let payload = format!(r#"{{"s":[{subjects}],"text":"{}"}}"#, "x".repeat(200));
        world.publish(vec![world.message(world.thing, payload)]);
        assert_eq!(kinds(&world.deliver()), [kind]);
    }
}

#[test]
fn only_published_without_a_property_or_capacity_takes_whole_messages() {
    let mut world = World::recording(ProtocolVersion::LATEST);
    let fault = IThings::InvalidTrigger { fault: IThings::TriggerFault::NotOnMessages };
    let bounded = Trigger { maxPending: 1, ..world.on_thing(TriggerKind::Published) };
    for trigger in [world.on_temperature(TriggerKind::Published), world.on_temperature(TriggerKind::Threshold), bounded]
    {
        world.assert_reverts(CONTRACT, &IThings::createMessageTriggerCall { trigger }, &fault);
    }
}
