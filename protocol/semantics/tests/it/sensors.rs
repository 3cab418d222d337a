//! Each series of the bundled mappings comes from one sensor and has its true time, or `explain` says what is lacking.
//!
//! The payloads are written by hand from the vendors' manuals. `tests/vendor-decoders.mjs` compares more of them with
//! the vendors' own decoders.
use crate::bundled_models::{bundled, file, names, payload};
use alloy_primitives::{B256, keccak256};
use pervade_semantics::{Explanation, Format, Mapping, ValueKind, WorkCounter, json, subject};
use serde_json::{Value, json};

/// The arrival of each message: 2026-12-01T11:00:00Z.
const NOW: u64 = 1_796_122_800;
/// The names of the parts that the tests expect.
const PARTS: &str = "probe probe-1 probe-2 probe-3 infrared pt100-2 temp1 temp2 temperature:100 a/temperature \
                     b/temperature sensor.load 0 1 2 1#L1 1#L2 1#L3 1#Inlet switch:1";
const IMPORT: &str = "Energy.Active.Import.Register";

fn explain(name: &str, payload: &str) -> Explanation {
    let bytes = hex::decode(payload.replace(' ', "")).unwrap_or_else(|_| payload.into());
    bundled(name).explain(B256::ZERO, &bytes, NOW * 1_000, &mut WorkCounter::default())
}

fn part(whole: B256, name: &str) -> B256 {
    keccak256([whole.as_slice(), name.as_bytes()].concat())
}

/// Returns the readings of a property as `PART=VALUE@AGE`, without the part of the device itself or an age of 0 seconds.
fn series(name: &str, property: &str, payload: &str) -> String {
    let id = bundled(name).model().properties().iter().find(|it| it.iri.ends_with(property)).unwrap().id;
    let Ok(decoded) = explain(name, payload).result else { return "refused".into() };
    let readings = decoded.observations.iter().filter(|it| it.property == id).map(|it| {
        let name = PARTS.split(' ').find(|name| name.split('#').fold(B256::ZERO, part) == it.subject);
        assert_eq!(name.is_none(), it.subject.is_zero(), "an unknown subject in {payload}");
        let name = name.map(|name| format!("{name}=")).unwrap_or_default();
        let value = json::write(it.to_value("").get("value").unwrap());
        let value = if it.kind == ValueKind::Position { "fix" } else { &value };
        let age = Some(NOW - it.time_ms / 1_000).filter(|age| *age > 0).map(|age| format!("@{age}"));
        format!("{name}{value}{}", age.unwrap_or_default())
    });
    readings.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_probe_is_read_beside_its_housing() {
    // 0x01f4 is 500, 0x0578 is 1,400, 0xf8c6 is -1,850, and 0xff47 is -185.
    for (name, payload, expected) in [
        ("dragino-lht65", "02 cbb8 01f4 01f4 01 0578 7fff", "5 probe=14"),
        ("dragino-lht65", "02 cbb8 01f4 01f4 01 7fff 7fff", "5"),
        ("dragino-lht65", "02 cbb8 01f4 01f4 02 f8c6 7fff", "5 probe=-18.5"),
        ("dragino-lht65", "02 cbb8 01f4 01f4 0b f8c6 01f4", "5 probe=-18.5"),
        ("dragino-lht65", "02 cbb8 01f4 01f4 20 f8c6 01f4", "probe=-18.5"),
        ("dragino-lht65", "02 cbb8 01f4 01f4 06 0578 7fff", "5"),
        ("dragino-lht65", "02 cbb8 01f4 01f4 86 0578 7fff", "5"),
        ("elsys", "010032 0c008c 19ff47", "5 probe-1=14 probe-2=-18.5"),
        ("elsys", "19ff47 19008c 010032", "probe-3=14 probe-2=-18.5 5"),
        ("elsys", "59ff473c 59008c78", "probe-2=-18.5@60 probe-2=14@120"),
        ("elsys", "100032ff47 2428 1d01 010032", "infrared=-18.5 5"),
        ("browan-tbhh100", "67 00 0b 37 32", "23"),
        ("browan-tbhh100", "67 00 0b 37 32 f401 0000 1900 34", "20"),
        ("milesight-uc300", "ff19 00 02 02 0100 0a67 47ff", "pt100-2=-18.5"),
        ("shelly-ht", r#"{"params":{"temperature:0":{"tC":5},"temperature:100":{"tC":14}}}"#, "5 temperature:100=14"),
        ("zigbee2mqtt-climate", r#"{"temperature":5,"temperature_probe":14}"#, "5 probe=14"),
        (
            "home-assistant",
            r#"{"entity_id":"sensor.load","state":"14","attributes":{"device_class":"temperature","unit_of_measurement":"°C"}}"#,
            "sensor.load=14",
        ),
    ] {
        assert_eq!(series(&format!("climate/{name}"), "/Temperature", payload), expected, "{name}: {payload}");
    }
    let pack = r#"[{"n":"temperature","v":5},{"n":"a/temperature","v":14},{"n":"b/temperature","v":3}]"#;
    assert_eq!(series("cold-chain/senml-tracker", "/Temperature", pack), "5 a/temperature=14 b/temperature=3");
}

#[test]
fn stored_entries_keep_their_times() {
    // 0x6b0e8c90 is 09:00, and 0x6b0e9140 is 09:20.
    for (name, payload, expected) in [
        (
            "dragino-lht65",
            "02 04b0 01f4 01f4 41 6b0e8c90 f8c6 01f4 01f4 41 6b0e9140",
            "5@7200 probe=12@7200 5@6000 probe=-18.5@6000",
        ),
        // An entry that is sent again for lack of an acknowledgment, a live value with a time, and one without a clock.
        ("dragino-lht65", "02 f8c6 01f4 01f4 81 6b0e8c90", "5@7200 probe=-18.5@7200"),
        ("dragino-lht65", "02 f8c6 01f4 c1f4 09 6b0e8c90", "5@7200 probe=-18.5@7200"),
        ("dragino-lht65", "02 f8c6 01f4 c1f4 09 0000003c", "5 probe=-18.5"),
        // The end of this entry's time looks like the filler of a live message.
        ("dragino-lht65", "02 f8c6 01f4 01f4 81 6b0e7fff", "5@10417 probe=-18.5@10417"),
        // An entry without a clock, and the reply to a poll of an empty log.
        ("dragino-lht65", "02 f8c6 01f4 01f4 41 0000003c", ""),
        ("dragino-lht65", "02 0000 0000 0000 00 00000000", ""),
        // 0xcca0 is -18.5 in half precision.
        ("milesight-uc300", "20dc 908c0e6b 8100 0001000000 a0cc 0967 3200", "pt100-2=-18.5@7200 5"),
        ("milesight-em300", "20ce 908c0e6b 47ff 50 00", "-18.5@7200"),
    ] {
        assert_eq!(series(&format!("climate/{name}"), "/Temperature", payload), expected, "{name}: {payload}");
    }
}

#[test]
fn every_data_set_of_an_opc_ua_message_is_read() {
    let set = |writer: u8, time: &str| json!({"DataSetWriterId": writer, "Timestamp": time, "Payload": {"SpindleSpeed": {"Value": 900}}});
    let sets = [set(1, "2026-12-01T10:59:00Z"), set(2, "2026-12-01T11:00:00Z")];
    let message = json!({"MessageType": "ua-data", "Messages": sets}).to_string();
    assert_eq!(series("machine-state/opcua-pubsub", "Frequency", &message), "1=900@60 2=900");
}

#[test]
fn elsys_pressure_is_in_thousandths_of_a_hectopascal() {
    // 0x0f7602 is 1,013,250, and 0x0f07a8 is 985,000.
    let pascals = ["14000f7602", "14000f07a8"].map(|payload| series("climate/elsys", "Pressure", payload));
    assert_eq!(pascals, ["101325", "98500"]);
}

fn traccar(changes: Value) -> String {
    let mut position = json!({"fixTime": "2026-12-01T09:00:00Z", "deviceTime": "2026-12-01T10:00:00Z",
        "serverTime": "2026-12-01T11:00:00Z", "valid": true, "latitude": 52.5, "longitude": 13.4, "accuracy": 0,
        "attributes": {"temp1": 14, "temp2": -18.5, "coolantTemp": 90}});
    position.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    json!({"position": position, "device": {"uniqueId": "1"}}).to_string()
}

#[test]
fn traccar_dates_a_fix_and_its_sensors_separately() {
    let read = |property, changes| series("cold-chain/traccar", property, &traccar(changes));
    assert_eq!(read("geo", json!({})), "fix@7200");
    assert_eq!([read("accuracy", json!({})), read("accuracy", json!({"accuracy": 3000}))], ["", "3000@7200"]);
    for no_fix in [json!({"valid": false}), json!({"outdated": true})] {
        assert_eq!(read("geo", no_fix.clone()), "");
        assert_eq!(read("/Temperature", no_fix), "temp1=14@3600 temp2=-18.5@3600");
    }
}

#[test]
fn every_mapping_of_a_position_skips_zero_zero() {
    // Each function writes a position on the equator, with a longitude of 0 or of the lowest digit.
    let messages: [(&str, fn(u8) -> String); 10] = [
        ("cold-chain/json-tracker", |east| json!({"ts": NOW, "lat": 0, "lon": east}).to_string()),
        ("cold-chain/senml-tracker", |east| json!([{"n": "lat", "v": 0}, {"n": "lon", "v": east}]).to_string()),
        ("cold-chain/traccar", |east| traccar(json!({"latitude": 0, "longitude": east}))),
        ("lwm2m/lwm2m-sensors", |east| {
            json!([{"bn": "/3336/0/", "n": "6051", "v": 0}, {"n": "6052", "v": east}]).to_string()
        }),
        ("position/cayenne-gps", |east| format!("0188 000000 00000{east} 000000")),
        ("position/digital-matter-oyster", |east| format!("01 00000000 0{east}000000 00 00 de")),
        ("position/dragino-lgt92", |east| format!("02 00000000 0000000{east} 0d20 60")),
        ("position/lwm2m-location", |east| json!([{"n": "/6/0/0", "v": 0}, {"n": "/6/0/1", "v": east}]).to_string()),
        ("position/milesight-at101", |east| format!("0488 00000000 0{east}000000 00")),
        ("position/owntracks", |east| json!({"_type": "location", "tst": NOW, "lat": 0, "lon": east}).to_string()),
    ];
    let has_position = |explained: Explanation| {
        explained.result.is_ok_and(|decoded| decoded.observations.iter().any(|it| it.kind == ValueKind::Position))
    };
    for (name, message) in messages {
        assert_eq!([0, 1].map(|east| has_position(explain(name, &message(east)))), [false, true], "{name}");
    }
    for name in names(".mapping.json") {
        let explained = bundled(&name).explain(B256::ZERO, &payload(&name), NOW * 1_000, &mut WorkCounter::default());
        assert_eq!(has_position(explained), messages.iter().any(|(known, _)| *known == name), "{name}");
    }
}

#[test]
fn a_fix_keeps_its_quality() {
    let location =
        r#"[{"bn":"/6/0/","n":"0","v":52.5},{"n":"1","v":13.4},{"n":"3","v":3000},{"n":"5","v":1796122740}]"#;
    let tracker = r#"{"ts":1796122740,"lat":52.5,"lon":13.4,"accuracy":3000}"#;
    for (name, payload) in [
        ("position/owntracks", r#"{"_type":"location","tst":1796122740,"lat":52.5,"lon":13.4,"acc":3000}"#),
        ("position/lwm2m-location", location),
        ("cold-chain/json-tracker", tracker),
        (
            "cold-chain/senml-tracker",
            r#"[{"bt":-60,"n":"lat","v":52.5},{"n":"lon","v":13.4},{"n":"accuracy","v":3000}]"#,
        ),
    ] {
        assert_eq!(["geo", "accuracy"].map(|it| series(name, it, payload)), ["fix@60", "3000@60"], "{name}");
    }
    assert_eq!(series("cold-chain/json-tracker", "geo", &tracker.replace('}', r#","valid":false}"#)), "");
    let oyster =
        |flags: &str| series("position/digital-matter-oyster", "geo", &format!("01 0030edec 00322445 {flags} 00de"));
    assert_eq!(["00", "02"].map(oyster), ["fix", ""]);
}

fn ocpp(head: &Value, samples: &Value) -> Value {
    let mut message = head.clone();
    message["meterValue"] = json!([{"timestamp": "2026-12-01T11:00:00Z", "sampledValue": samples}]);
    message
}

#[test]
fn ocpp_registers_are_chosen_by_connector_measurand_phase_and_location() {
    let phase = |phase: &str, value: &str| json!({"value": value, "measurand": IMPORT, "unit": "kWh", "phase": phase});
    let phases = [phase("L2", "2"), phase("L1", "1"), phase("L3", "4")];
    let with_phases = |more: Value| json!([&phases[..], &[more]].concat());
    let each = "1#L2=2000 1#L1=1000 1#L3=4000";
    let first = json!({"connectorId": 1});
    for (head, samples, expected) in [
        (&first, json!([{"value": "230", "measurand": "Voltage"}, {"value": "300"}]), "1=300".to_owned()),
        (&json!({"connectorId": 2}), json!([{"value": "120"}]), "2=120".to_owned()),
        (&json!({"connectorId": 0}), json!([{"value": "420"}]), "0=420".to_owned()),
        (
            &first,
            with_phases(json!({"value": "16", "measurand": "Current.Import", "unit": "A", "phase": "L1"})),
            format!("{each} 1=7000"),
        ),
        (&first, with_phases(json!({"value": "7001"})), format!("1=7001 {each}")),
        (&first, with_phases(json!({"value": "9000", "location": "Inlet"})), format!("1#Inlet=9000 {each} 1=7000")),
        (&first, with_phases(json!({"value": "OCMF|", "format": "SignedData"})), format!("{each} 1=7000")),
        // The other phases may come in another message, so fewer than three are no total.
        (&first, json!(phases[1..]), "1#L1=1000 1#L3=4000".to_owned()),
        // Some stations repeat the value at which the session began beside each sample.
        (
            &first,
            json!([{"value": "9", "context": "Sample.Periodic"}, {"value": "5", "context": "Transaction.Begin"}]),
            "1=9".to_owned(),
        ),
        (&first, json!([{"value": "5", "context": "Transaction.Begin"}]), "1=5".to_owned()),
        (&first, json!([{"value": "5", "unit": "varh"}]), "refused".to_owned()),
        (&json!({"evseId": 2}), json!([{"value": 1.5, "unitOfMeasure": {"multiplier": 3}}]), "2=1500".to_owned()),
        (&json!({"evse": {"id": 2, "connectorId": 1}}), json!([{"value": 5}]), "2=5".to_owned()),
        (&json!({"eventType": "Updated"}), json!([{"value": 5}]), "refused".to_owned()),
    ] {
        let message = ocpp(head, &samples);
        assert_eq!(series("smart-meter/ocpp", "/ActiveEnergy", &message.to_string()), expected, "{message}");
        let call = json!([2, "7", "MeterValues", message]).to_string();
        assert_eq!(series("smart-meter/ocpp-j", "/ActiveEnergy", &call), expected, "{call}");
    }
}

#[test]
fn the_start_and_the_end_of_an_ocpp_transaction_are_read() {
    let sample = |value: &str, context: &str| json!({"value": value, "unit": "kWh", "context": context});
    let entry =
        |time: &str, samples: Value| json!({"timestamp": format!("2026-12-01T{time}:00Z"), "sampledValue": samples});
    let stop = |data: Value| json!({"connectorId": 1, "meterStop": 12_345, "timestamp": "2026-12-01T11:00:00Z", "transactionData": data});
    let begin = sample("2", "Transaction.Begin");
    let end = sample("12.3", "Transaction.End");
    let charge = json!({"value": "80", "measurand": "SoC", "context": "Transaction.End"});
    for (message, expected) in [
        (json!({"connectorId": 2, "meterStart": 2_000, "timestamp": "2026-12-01T10:00:00Z"}), "2=2000@3600"),
        (stop(json!(null)), "1=12345"),
        (stop(json!([entry("10:30", json!([sample("7", "Sample.Periodic")]))])), "1=12345 1=7000@1800"),
        (stop(json!([entry("11:00", json!([charge]))])), "1=12345"),
        (stop(json!([entry("10:00", json!([begin])), entry("11:00", json!([end]))])), "1=2000@3600 1=12300"),
        // Some stations date both ends of a transaction by its end.
        (stop(json!([entry("11:00", json!([begin, end]))])), "1=12300"),
    ] {
        assert_eq!(series("smart-meter/ocpp", "/ActiveEnergy", &message.to_string()), expected, "{message}");
        let call = json!([2, "7", "StopTransaction", message]).to_string();
        assert_eq!(series("smart-meter/ocpp-j", "/ActiveEnergy", &call), expected, "{call}");
    }
}

#[test]
fn values_without_a_connector_or_a_time_are_rejected_with_the_fix() {
    let stop = json!({"transactionId": 7, "meterStop": 12_345, "timestamp": "2026-12-01T11:00:00Z"}).to_string();
    let update = ocpp(&json!({"transactionInfo": {"transactionId": "7"}}), &json!([{"value": 12_345}])).to_string();
    for (name, payload, fix) in [
        ("smart-meter/ocpp", stop.as_str(), "let the backend add connectorId"),
        ("smart-meter/ocpp", update.as_str(), "let the backend add connectorId"),
        ("climate/dragino-lht65", "03 cbb8 01 01f4 f8c6", "port 3 have no times"),
    ] {
        let error = explain(name, payload).result.unwrap_err().to_string();
        assert!(error.contains(fix), "{error}");
    }

    // The other fix that the error names suits a station with one connector.
    let mut document: Value = serde_json::from_str(&file("smart-meter/ocpp.mapping.json")).unwrap();
    let connector = document["subject"]["part"].as_object_mut().unwrap();
    connector.remove("missing");
    connector.insert("default".into(), 1.into());
    let single = Mapping::compile(bundled("smart-meter/ocpp").model(), Format::Json, document.to_string().as_bytes());
    let single = single.unwrap();
    for message in [stop, update] {
        let found = single.normalize(B256::ZERO, message.as_bytes(), 0, &mut WorkCounter::default()).unwrap();
        let found = Vec::from_iter(found.iter().map(|it| (it.subject, it.number.to_string())));
        assert_eq!(found, [(part(B256::ZERO, "1"), "12345".to_owned())]);
    }
}

#[test]
fn each_sensor_of_an_epcis_item_is_a_part_of_it() {
    let item = "urn:epc:id:sgtin:4012345.011111.9876";
    let report = |celsius: f32| json!({"type": "Temperature", "value": celsius, "uom": "CEL"});
    let mut core = report(-18.5);
    core["component"] = "urn:x:core".into();
    let elements = json!([
        {"sensorReport": [report(3.0)]},
        {"sensorMetadata": {"deviceID": "urn:x:a"}, "sensorReport": [report(5.0), core]},
        {"sensorMetadata": {"deviceID": "urn:x:b"}, "sensorReport": [report(14.0)]},
    ]);
    let event = json!({"type": "ObjectEvent", "action": "OBSERVE", "epcList": [item], "sensorElementList": elements,
        "eventTime": "2020-12-01T11:00:00Z", "eventTimeZoneOffset": "+00:00"});
    let explained = explain("custody/epcis", &event.to_string());
    assert_eq!(explained.warnings(), [""; 0]);

    let found = explained.result.unwrap().observations.into_iter().filter(|it| it.kind == ValueKind::Number);
    let whole = subject(item);
    let first = part(whole, "urn:x:a");
    let expected =
        [(whole, "300"), (first, "500"), (part(first, "urn:x:core"), "-1850"), (part(whole, "urn:x:b"), "1400")];
    assert_eq!(
        Vec::from_iter(found.map(|it| (it.subject, it.number.to_string()))),
        expected.map(|(sensor, hundredths)| (sensor, hundredths.to_owned()))
    );
}

#[test]
fn the_channels_of_a_shelly_switch_keep_apart_and_queued_messages_keep_their_times() {
    let queued = json!({"params": {"ts": NOW - 600, "switch:1": {"aenergy": {"total": 7}}}});
    for (message, expected) in [
        (json!({"id": 0, "aenergy": {"total": 5}}), "5"),
        (json!({"id": 1, "aenergy": {"total": 7}}), "switch:1=7"),
        (queued, "switch:1=7@600"),
        // Until the clock is set, the timestamp is an uptime.
        (json!({"params": {"ts": 60, "switch:0": {"aenergy": {"total": 5}}}}), "5"),
    ] {
        assert_eq!(series("energy-meter/shelly-switch", "/ActiveEnergy", &message.to_string()), expected, "{message}");
    }
}

#[test]
fn ocmf_registers_at_the_vehicle_are_properties_of_their_own() {
    let reading = |code: &str, wh: u32| json!({"RI": format!("01-00:{code}.08.00*FF"), "RV": wh});
    let mut readings =
        json!([reading("B0", 1_000), reading("B1", 980), reading("B2", 100), reading("B3", 98), reading("C1", 7)]);
    for (name, value) in [("TM", "2026-12-01T11:00:00,000+0000 S"), ("TX", "E"), ("RU", "Wh"), ("ST", "G")] {
        readings[0][name] = value.into();
    }
    let record = format!(r#"OCMF|{}|{{"SD":"00"}}"#, json!({"PG": "T1", "RD": readings}));
    let properties =
        ["/ActiveEnergy", "/VehicleEnergy", "/SessionEnergy", "/VehicleSessionEnergy", "/VehicleExportedEnergy"];
    assert_eq!(properties.map(|it| series("smart-meter/ocmf", it, &record)), ["1000", "980", "100", "98", "7"]);
}

#[test]
fn the_clock_of_every_device_is_checked() {
    let warning = |time: u64| {
        explain("cold-chain/json-tracker", &json!({"ts": time, "temperature": 5}).to_string()).warnings().concat()
    };
    let rollover = 1_024 * 7 * 86_400;
    assert_eq!(warning(NOW), "");
    assert!(warning(NOW - 3_600).starts_with("the device's clock is 3600 s slow"));
    assert!(warning(NOW + 3_600).starts_with("no bill will count these readings: the device's clock is 3600 s fast"));
    for delay in [0, 86_400] {
        assert_eq!(
            warning(NOW - rollover - delay),
            "no bill will count these readings: the device's clock is 1024 weeks slow, after a GPS week rollover; \
             to correct the clock, add 619315200 to the `shift` of each `time` in the mapping"
        );
    }
    assert!(warning(NOW - rollover - 86_401).contains("619401601 s slow"));
    assert!(explain("cold-chain/json-tracker", r#"{"temperature":5}"#).warnings()[0].starts_with("no bill will count"));

    // A price for the next hour, and a business record from years ago, say nothing about a clock.
    assert_eq!(
        explain("energy-price/json-price", &json!({"ts": NOW + 3_600, "price": 9}).to_string()).warnings(),
        [""; 0]
    );
    assert_eq!(explain("custody/epcis", &String::from_utf8(payload("custody/epcis")).unwrap()).clock_offset_seconds, 0);
}

#[test]
fn the_unread_values_of_every_device_are_named() {
    for (name, payload, expected) in [
        ("climate/dragino-lht65", "02 cbb8 01f4 01f4 06 0578 7fff", "input"),
        ("climate/dragino-lht65", "02 cbb8 01f4 01f4 01 0578 7fff", ""),
        ("climate/elsys", "010032 080bb8 19ff47", "analog1"),
        ("position/milesight-at101", "017564 03671b01", "temperature"),
        ("climate/json-sensor", r#"{"temperature":5,"probe":"14"}"#, "$.probe"),
        ("climate/lwm2m-tlv", "080107e4164441ac0000", ""),
    ] {
        assert_eq!(explain(name, payload).unread.join(" "), expected, "{name}: {payload}");
    }
    // The sum of the import's phases does not hide another register of the same list.
    let samples = json!([{"value": "1", "phase": "L1"}, {"value": "2", "phase": "L2"}, {"value": "3", "phase": "L3"},
        {"value": "4", "phase": "L1", "measurand": "Energy.Active.Export.Register"}]);
    let message = ocpp(&json!({"connectorId": 1}), &samples).to_string();
    assert_eq!(explain("smart-meter/ocpp", &message).unread, ["$.sampledValue[3].value"]);
    // The values after an unknown type are lost, which must not happen silently.
    for (name, payload) in
        [("climate/elsys", "010032 3a00"), ("position/cayenne-gps", "0188 06765f f2960a 0003e8 02ee00")]
    {
        assert_eq!(explain(name, payload).result.unwrap().rejected.len(), 1, "{name}");
    }
}
