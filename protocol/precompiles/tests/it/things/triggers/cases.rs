//! Tests with inputs that have caused missed or false alarms on other IoT platforms.
use super::*;

/// Creates a world with a trigger above 8 degrees, and a mapping with this rule for the temperature.
fn with_rule(kind: TriggerKind, rule: &str) -> World {
    let mut world = World::new();
    world.mapping = world.define_mapping(&format!(r#"{{"observations": [{{"property": "{TEMPERATURE}", {rule}}}]}}"#));
    world.create(Trigger { minReadings: 2, ..world.on_temperature(kind) });
    world
}

/// Publishes each payload in a block of its own, and returns the firings.
fn run(world: &mut World, payloads: &[impl ToString]) -> Vec<Firing> {
    let block = |payload: &_| {
        world.harness.start_block(5);
        world.publish(vec![world.message(world.thing, ToString::to_string(payload))]);
        world.deliver()
    };
    payloads.iter().flat_map(block).collect()
}

const THINGSBOARD: &str = r#""each": "$", "value": "@.values.t", "time": {"path": "@.ts", "format": "unix-ms"}"#;

/// Returns a ThingsBoard telemetry message, given the age in seconds and the temperature of each reading.
fn telemetry(readings: &[(u64, i64)]) -> String {
    let rows = readings.iter().map(|(age, t)| format!(r#"{{"ts":{},"values":{{"t":{t}}}}}"#, (START - age) * 1_000));
    format!("[{}]", rows.collect::<Vec<_>>().join(","))
}

#[test]
fn every_split_into_messages_and_blocks_gives_the_same_alarms() {
    let readings: Vec<_> = (1..).zip([4, 12, 3, 15, 2, 20, 21, 5, 30]).collect();
    for (per_message, per_block) in [(1, 1), (1, 9), (2, 2), (4, 1), (9, 1)] {
        let mut world = World::new();
        world.create(world.on_temperature(TriggerKind::Threshold));
        let mut firings = Vec::new();
        for block in readings.chunks(per_message * per_block) {
            let message = |readings| world.temperatures(world.thing, world.thing, readings);
            world.publish(block.chunks(per_message).map(message).collect());
            firings.extend(world.wait(1));
        }
        let found: Vec<_> = firings.iter().map(|firing| (firing.number, firing.timeMs)).collect();
        assert_eq!(found, [(1, ms(2)), (2, ms(4)), (3, ms(6)), (4, ms(9))]);
        assert_eq!(degrees(&firings), [12, 15, 20, 30]);
    }
}

/// From thingsboard/thingsboard#8681.
#[test]
fn batch_that_returns_below_the_limit_leaves_the_trigger_armed() {
    let mut world = with_rule(TriggerKind::Threshold, THINGSBOARD);
    let firings = run(&mut world, &[telemetry(&[(3, 12), (2, 4)]), telemetry(&[(1, 30)])]);
    assert_eq!(degrees(&firings), [12, 30]);
}

/// From thingsboard/thingsboard#581.
#[test]
fn stored_excursion_after_the_live_value_is_reported_as_late() {
    let mut world = with_rule(TriggerKind::Threshold, THINGSBOARD);
    let firings = run(&mut world, &[(7_200, 9), (0, 4), (3_600, 19)].map(|reading| telemetry(&[reading])));
    assert_eq!((degrees(&firings), firings[0].late, firings[1].late), (vec![9, 19], false, true));
}

/// From thingsboard/thingsboard-gateway#1657.
#[test]
fn each_subject_of_a_message_has_its_own_state() {
    let subjects = |payloads: [&str; 3]| -> Vec<B256> {
        let mut world = with_rule(TriggerKind::Threshold, r#""each": "$", "value": "@.t", "subject": "@.id""#);
        run(&mut world, &payloads).iter().map(|firing| firing.subject).collect()
    };
    assert_eq!(subjects([r#"[{"id":"a","t":4},{"id":"b","t":12}]"#; 3]), [keccak256("b")]);
    let separate = [r#"[{"id":"a","t":12}]"#, r#"[{"id":"b","t":15}]"#, r#"[{"id":"b","t":20}]"#];
    assert_eq!(subjects(separate), [keccak256("a"), keccak256("b")]);
}

/// From esphome/issues#1409: a DS18B20 reports 85 degrees before its first measurement.
#[test]
fn single_spike_does_not_fire_a_sustained_trigger() {
    let mut world = with_rule(TriggerKind::Sustained, r#""value": "$.DS18B20.Temperature""#);
    let payloads = ["5.0", "85.0", "5.1", "9.0", "10.0"].map(|t| format!(r#"{{"DS18B20":{{"Temperature":{t}}}}}"#));
    assert_eq!(degrees(&run(&mut world, &payloads)), [10]);
}

/// From arendst/Tasmota#2571.
#[test]
fn clock_that_restarts_in_1970_does_not_suppress_the_alarm() {
    let rule = r#""value": "$.t", "time": {"path": "$.ts", "format": "unix-s", "fallback": true}"#;
    let mut world = with_rule(TriggerKind::Threshold, rule);
    let payloads =
        [(START - 20, 9), (START - 10, 4), (4, 25), (304, 26)].map(|(ts, t)| format!(r#"{{"ts":{ts},"t":{t}}}"#));
    let firings = run(&mut world, &payloads);
    assert_eq!((degrees(&firings), firings[1].timeMs), (vec![9, 25], (START + 15) * 1_000));
}
