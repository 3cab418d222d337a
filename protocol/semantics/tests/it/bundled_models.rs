//! Checks the bundled models and mappings against their example payloads.
use alloy_primitives::{B256, keccak256};
use pervade_semantics::{
    DecodedPayload, Format, Mapping, SemanticModel, TimeSource, ValueKind, WorkCounter, cbor, json, subject,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// The time of observations whose payload has no timestamp.
const NOW: u64 = 1_700_000_000_000;
const NOW_TEXT: &str = "2023-11-14T22:13:20.000Z";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../contracts/models")
}

pub(crate) fn file(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Returns `directory/name` for each file that ends in `suffix`.
pub(crate) fn names(suffix: &str) -> Vec<String> {
    let entries = |dir| fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let files = entries(root()).filter(|path| path.is_dir()).flat_map(entries);
    files.filter_map(|path| Some(path.strip_prefix(root()).ok()?.to_str()?.strip_suffix(suffix)?.to_owned())).collect()
}

pub(crate) fn payload(example: &str) -> Vec<u8> {
    fs::read(root().join(format!("{example}.payload.json")))
        .or_else(|_| fs::read(root().join(format!("{example}.payload.txt"))))
        .unwrap_or_else(|_| hex::decode(file(&format!("{example}.payload.hex")).trim()).unwrap())
}

fn compile(model: &str, document: &str) -> Mapping {
    let format =
        Format::from_name(serde_json::from_str::<Value>(document).unwrap()["format"].as_str().unwrap()).unwrap();
    let model = SemanticModel::parse(model.as_bytes()).unwrap();
    Mapping::compile(&model, format, document.as_bytes()).unwrap_or_else(|error| panic!("{document}: {error}"))
}

pub(crate) fn bundled(name: &str) -> Mapping {
    compile(&file(&format!("{}/model.json", name.split('/').next().unwrap())), &file(&format!("{name}.mapping.json")))
}

fn read(mapping: &Mapping, payload: &[u8]) -> DecodedPayload {
    mapping
        .read(B256::ZERO, payload, NOW, &mut WorkCounter::default())
        .unwrap_or_else(|error| panic!("{}: {error}", hex::encode(payload)))
}

/// Returns an observation's property, value, unit and time as strings.
fn row(property: &str, observation: &json::DocumentValue) -> [String; 4] {
    let text =
        |member, default| observation.get(member).and_then(json::DocumentValue::as_text).unwrap_or(default).to_owned();
    [property.to_owned(), json::write(observation.get("value").unwrap()), text("unit", ""), text("time", NOW_TEXT)]
}

fn rows(mapping: &Mapping, payload: &[u8]) -> Vec<[String; 4]> {
    let decoded = read(mapping, payload);
    assert_eq!(decoded.rejected, []);
    let iri = |id| &mapping.model().properties().iter().find(|property| property.id == id).unwrap().iri;
    let each = decoded.observations.iter().map(|observation| (iri(observation.property), observation));
    each.map(|(iri, observation)| row(iri.rsplit('/').next().unwrap(), &observation.to_value(iri))).collect()
}

fn values(mapping: &Mapping, payload: &[u8]) -> String {
    rows(mapping, payload).into_iter().map(|[_, value, ..]| value).collect::<Vec<_>>().join(" ")
}

/// Each `NAME.mapping.json` has an example called `NAME` and may have more called `NAME.VARIANT`.
#[test]
fn every_mapping_reads_its_examples() {
    let mappings = names(".mapping.json");
    let examples = names(".expected.json");
    for example in &examples {
        let expected = json::parse(file(&format!("{example}.expected.json")).as_bytes(), 64).unwrap();
        let expected = expected.as_array().unwrap().iter();
        let expected: Vec<_> =
            expected.map(|entry| row(entry.get("property").unwrap().as_text().unwrap(), entry)).collect();
        assert_eq!(rows(&bundled(example.split('.').next().unwrap()), &payload(example)), expected, "{example}");
    }
    for mapping in &mappings {
        assert!(examples.contains(mapping), "{mapping} has no example");
    }
    for dir in names("model.json") {
        assert!(mappings.iter().filter(|name| name.starts_with(&dir)).count() >= 2, "{dir}");
    }
    assert!(mappings.len() >= 30, "{} mappings", mappings.len());
}

/// A trigger keeps one state per subject and property. Two sensors that shared it would fire it on every message.
#[test]
fn no_example_has_two_values_for_one_trigger_state_or_a_replaced_time() {
    let mut faults = Vec::new();
    for example in names(".expected.json") {
        let mut seen = BTreeSet::new();
        for found in read(&bundled(example.split('.').next().unwrap()), &payload(&example)).observations {
            let is_compared = !matches!(found.kind, ValueKind::Text | ValueKind::Bytes);
            if is_compared && !seen.insert((found.subject, found.property, found.time_ms)) {
                faults.push(format!("{example}: a second value {}", found.number));
            }
            if found.time_source == TimeSource::Fallback {
                faults.push(format!("{example}: the time is not found"));
            }
        }
    }
    assert_eq!(faults, [""; 0]);
}

#[test]
fn further_sensors_of_a_device_are_parts_of_it() {
    let part = |name: &str| keccak256([B256::ZERO.as_slice(), name.as_bytes()].concat());
    let senml = r#"[{"n":"/3303/0/5700","v":4},{"n":"/3303/1/5700","v":12}]"#.as_bytes().to_vec();
    let tasmota = r#"{"DS18B20-1":{"Temperature":4},"DS18B20-2":{"Temperature":12}}"#.as_bytes().to_vec();
    let shelly = br#"{"params":{"ts":1.7e9,"switch:0":{"apower":4},"switch:1":{"apower":12}}}"#.to_vec();
    let machines = json::parse(br#"[{"n":"parts","v":4},{"n":"lathe:parts","v":12}]"#, 2).unwrap();
    let sparkplug = |names: [&str; 2]| {
        let metric =
            |name: &str| [&[0x12, name.len() as u8 + 4, 0x0a, name.len() as u8], name.as_bytes(), &[0x50, 9]].concat();
        names.map(metric).concat()
    };
    for (name, payload, expected) in [
        ("climate/lwm2m-climate", senml, [B256::ZERO, part("1")]),
        ("climate/lwm2m-tlv", payload("climate/lwm2m-tlv.instances"), [B256::ZERO, part("1")]),
        ("climate/milesight-uc300", hex::decode("096728000a677800").unwrap(), [B256::ZERO, part("pt100-2")]),
        ("energy-meter/shelly-switch", shelly, [B256::ZERO, part("switch:1")]),
        (
            "climate/sparkplug-climate",
            sparkplug(["Temperature", "Oil temperature"]),
            [B256::ZERO, part("Oil temperature")],
        ),
        ("machine-state/sparkplug-machine", sparkplug(["A/Speed", "B/2/Speed"]), [part("A"), part("B/2")]),
        ("machine-state/senml-machine", cbor::write(&machines), [B256::ZERO, part("lathe:")]),
        ("climate/tasmota-sensors", tasmota, [part("DS18B20-1"), part("DS18B20-2")]),
    ] {
        let subjects: Vec<_> = read(&bundled(name), &payload).observations.iter().map(|found| found.subject).collect();
        assert_eq!(subjects, expected, "{name}");
    }
}

/// From arendst/Tasmota#5121.
#[test]
fn a_renumbered_probe_keeps_its_subject() {
    let subjects = |payload: &[u8]| -> Vec<_> {
        read(&bundled("climate/tasmota-sensors"), payload).observations.iter().map(|found| found.subject).collect()
    };
    let both = subjects(br#"{"DS18B20-1":{"Id":"A1","Temperature":4},"DS18B20-2":{"Id":"B2","Temperature":12}}"#);
    assert_ne!(both[0], both[1]);
    assert_eq!(subjects(br#"{"DS18B20":{"Id":"B2","Temperature":12}}"#), both[1..]);
}

/// From Koenkk/zigbee2mqtt#1720.
#[test]
fn a_cached_state_keeps_its_time() {
    let payload = br#"{"temperature":4.5,"last_seen":"2026-12-01T08:00:00+01:00"}"#;
    assert_eq!(read(&bundled("climate/zigbee2mqtt-climate"), payload).observations[0].time_ms, 1_796_108_400_000);
}

#[test]
fn every_registered_lwm2m_object_from_3303_to_3347_is_read() {
    let read =
        ["lwm2m/lwm2m-sensors", "lwm2m/lwm2m-controls"].map(|name| rows(&bundled(name), &payload(name))).concat();
    let is_read = |object: &u32| read.iter().any(|[property, ..]| property.contains(&format!(":{object}#")));
    assert_eq!((3303..=3347).filter(|object| !is_read(object)).collect::<Vec<_>>(), [3307, 3309]);
}

const ANY: &str = r#"{"iri":"urn:m","properties":[{"iri":"urn:n","exponent":-9},{"iri":"urn:s","kind":"Text"},
    {"iri":"urn:t","unit":"Cel","exponent":-2}]}"#;

/// The expected values come from the manufacturers' published examples.
#[test]
fn bundled_layouts_decode_fields_that_models_omit() {
    for (name, fields, expected) in [
        ("climate/decentlab-dl-blg", "temperature ohm", "22.028848392 115020.682215527"),
        ("climate/elsys", "x y z pressure", "1 39 5 1007.29"),
        ("climate/milesight-uc300", "voltage average", "3.279296875 3.275390625"),
        ("position/digital-matter-oyster", "volts", "5.55"),
        ("position/dragino-lgt92", "volts roll pitch", "3.36 0.75 4"),
        ("position/milesight-at101", "temperature motion", r#"28.3 "moving""#),
    ] {
        let rule = |field| match field {
            "motion" => {
                json!({"property": "urn:s", "value": field, "enum": {"1": "start", "2": "moving", "3": "stop"}})
            }
            _ => json!({"property": "urn:n", "value": field}),
        };
        let mut document: Value = serde_json::from_str(&file(&format!("{name}.mapping.json"))).unwrap();
        document["model"] = "urn:m".into();
        document["observations"] = fields.split(' ').map(rule).collect();
        assert_eq!(values(&compile(ANY, &document.to_string()), &payload(name)), expected, "{name}");
    }
}

#[test]
fn decodes_industrial_library_output_with_one_rule() {
    for (library, format, rule, payload, expected) in [
        ("pymodbus", "Binary", r#""value":{"offset":0,"bits":32,"type":"float","endian":"CDAB"}"#, "000041ac", "21.5"),
        ("pysunspec2", "Json", r#""compute":"W * 10^W_SF""#, r#"{"W":23456,"W_SF":-1}"#, "2345.6"),
        ("node-opcua-json", "Json", r#""value":"$.Value","default":0"#, r#"{"UaType":10}"#, "0"),
        ("node-opcua-json", "Json", r#""value":"$.Value","default":0"#, r#"{"UaType":10,"Value":21.7}"#, "21.7"),
        ("sparkplug-payload", "Sparkplug", r#""value":"t""#, "08e807120a0a01742009650000ac411800", "21.5"),
        ("pysparkplug", "Sparkplug", r#""value":"t""#, "08e80712080a0174200150fb011800", "-5"),
        ("pymeterbus", "MBus", r#""value":"flow temperature""#, "0a5a15f2", "-21.5"),
        ("a meter in Fahrenheit", "MBus", r#""value":"flow temperature""#, "02fb5b4d00", "25"),
        (
            "ngsildclient",
            "Json",
            r#""value":"$.value","unit":{"path":"$.unitCode","codes":"cefact"}"#,
            r#"{"value":21.5,"unitCode":"CEL"}"#,
            "21.5",
        ),
    ] {
        let mapping =
            compile(ANY, &format!(r#"{{"format":"{format}","observations":[{{"property":"urn:t",{rule}}}]}}"#));
        assert_eq!(values(&mapping, &hex::decode(payload).unwrap_or_else(|_| payload.into())), expected, "{library}");
    }
}

#[test]
fn urn_and_digital_link_yield_same_subject() {
    let link = "https://id.gs1.org/01/09506000134352/21/123";
    for epc in ["urn:epc:id:sgtin:9506000.013435.123", link, &format!("{link}/"), &format!("{link}/?17=261231")] {
        let event = json!({"type": "ObjectEvent", "eventTime": "2026-12-01T12:30:00Z", "eventTimeZoneOffset": "+00:00",
            "action": "OBSERVE", "epcList": [epc]});
        assert_eq!(
            read(&bundled("custody/epcis"), event.to_string().as_bytes()).observations[0].subject,
            subject(link)
        );
    }
}

/// If a mapping reads the port, it is the first byte of the payload.
#[test]
fn bundled_mappings_skip_invalid_values() {
    for (name, payload, expected) in [
        ("climate/dragino-lht65", "050b014001ff0c1b", ""),
        ("climate/dragino-lht65", "02cbf60b0d0376410add7fff", ""),
        ("climate/dragino-lht65", "02cbf60b0d03760f0add7fff", "3.062"),
        ("climate/dragino-lht65", "020add0b0dc376096553f100", "28.29 88.6 27.81"),
        ("climate/browan-tbhh100", "cc00100e01020205", ""),
        ("climate/browan-tbhh100", "6708ab357fffffffff", "21 3.6"),
        ("climate/talkpool-oy1110", "01012000", ""),
        ("climate/milesight-em300", "20ce3c00000010015d00", ""),
        ("climate/milesight-em500-co2", "057dffff", ""),
        ("position/dragino-lgt92", "05015a785406cf33d80d2060", ""),
        ("position/dragino-lgt92", "020fffffff0fffffff0d2060", ""),
        ("position/milesight-at101", "0488ffffffffffffffff00", ""),
        ("position/cayenne-gps", "0188000000000000000000", ""),
        ("water-meter/axioma-qalcosonic-w1", "67aeac986a04", ""),
        ("climate/tasmota-sensors", r#"{"ESP32":{"Temperature":53.3},"SHT3X":{"Temperature":21.5}}"#, "21.5"),
        ("climate/tasmota-sensors", r#"{"BMP280":{"Pressure":1013}}"#, "101300"),
        ("climate/zigbee2mqtt-climate", r#"{"temperature":20,"pressure":101.3,"voltage":3.1}"#, "20"),
        ("climate/ngsi-ld", r#"{"relativeHumidity":{"value":0.54},"atmosphericPressure":{"value":1013}}"#, ""),
        ("climate/lwm2m-climate", r#"[{"n":"/3315/0/5700","v":1013}]"#, ""),
        ("climate/lwm2m-climate", r#"[{"bn":"/3303/0/","n":"5700","v":21},{"n":"5701","vs":"cel"}]"#, "21"),
        (
            "energy-meter/sunspec-inverter",
            r#"{"W":-32768,"W_SF":0,"WH":0,"WH_SF":0,"A":65535,"A_SF":-2,"PhVphA":65535,"V_SF":-1}"#,
            "",
        ),
        ("energy-meter/sunspec-inverter", r#"{"W":0,"W_SF":0,"A":1,"A_SF":-32768}"#, "0"),
        ("machine-state/opcua-json", r#"{"UaType":10,"Status":{"Code":2156527616}}"#, ""),
        ("machine-state/opcua-json", r#"{"UaType":10,"Value":21.5,"StatusCode":1073741824}"#, ""),
        ("machine-state/opcua-json", r#"{"UaType":0,"StatusCode":{"Code":2156658688}}"#, ""),
        ("machine-state/opcua-json", r#"{"UaType":11,"Value":null}"#, ""),
        ("machine-state/opcua-json", r#"{"UaType":11,"Value":21.5,"Status":{"Code":3145728}}"#, "21.5"),
        (
            "machine-state/opcua-pubsub",
            r#"{"MessageType":"ua-data","Messages":[{"Payload":{"SpindleSpeed":{"Value":0,"Status":{"Code":2156527616}},
                "ProdProcessedCount":{"Value":7}}}]}"#,
            "7",
        ),
        (
            "machine-state/opcua-pubsub",
            r#"{"MessageType":"ua-data","Messages":[{"Status":2147483648,"Payload":{"SpindleSpeed":{"Value":0}}}]}"#,
            "",
        ),
        ("machine-state/opcua-uadp", "1107050100030a0000ac4100000040", ""),
        (
            "energy-meter/dlms-kamstrup",
            "0f000000000c07d0010106162100ff80000102070a0e4b616d73747275705f563030303109060101010700ff0600000468\
             09060101200700ff1200e609060101010800ff0600000100",
            "2560 1128 230",
        ),
    ] {
        let bytes = hex::decode(payload).unwrap_or_else(|_| payload.into());
        assert_eq!(values(&bundled(name), &bytes), expected, "{name}: {payload}");
    }
}

#[test]
fn bundled_mappings_read_the_other_messages_of_their_devices() {
    for (name, payload, expected) in [
        (
            "energy-meter/tasmota-energy",
            r#"{"ENERGY":{"Total":[1.5,0.25],"Power":[700,-20],"Voltage":[229,232],"Current":[3,0.125]}}"#,
            "1750 680 230.5 3.125",
        ),
        (
            "energy-meter/shelly-switch",
            r#"{"method":"NotifyStatus","params":{"ts":1.7e9,"switch:0":{"apower":8.9}}}"#,
            "8.9",
        ),
        ("energy-meter/shelly-switch", r#"{"method":"NotifyEvent","params":{"ts":1.7e9,"events":[{"id":0}]}}"#, ""),
        // Some devices send millivolts or milliamperes under the same names.
        ("energy-meter/zigbee2mqtt-plug", r#"{"power":4600,"voltage":230,"current":20}"#, "4600 230 20"),
        ("energy-meter/zigbee2mqtt-plug", r#"{"power":4600,"voltage":230,"current":20000}"#, "4600 230"),
        ("energy-meter/zigbee2mqtt-plug", r#"{"energy":2,"voltage":3000}"#, "2000"),
        ("climate/zigbee2mqtt-climate", r#"{"temperature":-100,"humidity":654.36,"pressure":983.6}"#, "98360"),
        ("climate/tasmota-sensors", r#"{"SCD30":{"CarbonDioxide":0},"MHZ19B":{"CarbonDioxide":612}}"#, "612"),
        // The report after joining a network, a reply to a command, and a door sensor of the same family.
        ("climate/milesight-em300", "ff0bffff0101ff166136c40091605408ff090140ff0f000367d700", "21.5"),
        ("climate/milesight-em300", "0367d700fe035802", "21.5"),
        ("climate/milesight-em300", "0600010367d700", "21.5"),
        ("energy-meter/milesight-ws523", "ff0a0101ff0f0203740609", "231"),
        ("position/cayenne-gps", "0274014a018806765ff2960a0003e8", r#"{"latitude":42.3519,"longitude":-87.9094} 10"#),
    ] {
        let bytes = hex::decode(payload).unwrap_or_else(|_| payload.into());
        assert_eq!(values(&bundled(name), &bytes), expected, "{name}: {payload}");
    }
}

#[test]
fn elsys_values_that_were_sampled_earlier_keep_their_times() {
    let decoded = read(&bundled("climate/elsys"), &hex::decode("8100d202584100d43c0100d7").unwrap());
    let found: Vec<_> = decoded.observations.iter().map(|one| (one.number.as_i64(), NOW - one.time_ms)).collect();
    // The first two values have offsets of 0x0258 = 600 and 0x3c = 60 seconds, and the last has none.
    assert_eq!(found, [(2_100, 600_000), (2_120, 60_000), (2_150, 0)]);
}

#[test]
fn uptime_is_not_used_as_a_timestamp() {
    let shelly = br#"{"params":{"ts":1.52,"temperature:0":{"tC":21.5}}}"#.to_vec();
    let tlv = hex::decode("e4164441ac0000e1158e3c").unwrap();
    for (name, payload) in [("climate/shelly-ht", shelly), ("climate/lwm2m-tlv", tlv)] {
        assert_eq!(read(&bundled(name), &payload).observations[0].time_ms, NOW, "{name}");
    }
}
