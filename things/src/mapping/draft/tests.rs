use super::*;
use crate::mapping::MappingDefinition;
use alloy_primitives::{B256, keccak256};
use pervade_rpc_types::MappingTexts;
use pervade_semantics::{
    Mapping, WorkCounter,
    limits::{DEPTH_MAX, PROPERTIES_MAX},
    subject,
};
use proptest::prelude::*;

fn proposed_with(examples: &[&str], model: Option<&str>, units: &[&str]) -> Result<Proposal, String> {
    let examples: Vec<_> = examples.iter().map(|text| json::parse(text.as_bytes(), DEPTH_MAX).unwrap()).collect();
    let units: Vec<_> = units.iter().map(|text| parse_unit(text).unwrap()).collect();
    propose(&examples, &Wishes { model: model.map(named_model), units, ..Wishes::default() })
}

fn named_model(name: &str) -> Value {
    let mut bundled = pervade_terms::offer::MappingDocument::bundled().iter();
    let [_, _, model] = bundled.find(|[mapping, ..]| mapping.split('/').next() == Some(name)).unwrap();
    model.parse().unwrap()
}

fn compiled(proposal: &Proposal) -> std::sync::Arc<Mapping> {
    let texts = MappingTexts { document: format!("{:#}", proposal.document), model: None };
    MappingDefinition::of_texts(&texts).unwrap().mapping
}

fn proposed(example: &str) -> Proposal {
    proposed_with(&[example], None, &[]).unwrap()
}

/// Loads the proposal as the other commands do, and returns its sorted readings of a payload as `NAME=VALUE UNIT`.
fn readings(proposal: &Proposal, payload: &str) -> Vec<String> {
    let mapping = compiled(proposal);
    let decoded = mapping.read(subject(""), payload.as_bytes(), 0, &mut WorkCounter::default()).unwrap();
    let lines = decoded.observations.iter().map(|it| {
        let iri = &mapping.model().properties().iter().find(|property| property.id == it.property).unwrap().iri;
        let name = iri.rsplit(['/', ':']).next().unwrap();
        let value = json::write(it.to_value("").get("value").unwrap());
        format!("{name}={value} {}", it.unit).trim_end().to_owned()
    });
    let mut lines: Vec<_> = lines.collect();
    lines.sort();
    lines
}

#[track_caller]
fn assert_reports(proposal: &Proposal, text: &str) {
    assert!(proposal.report.iter().any(|line| line.contains(text)), "{:#?}", proposal.report);
}

#[test]
fn keeps_every_value_of_a_codec_and_points_out_uncertain_units() {
    let uplink = r#"{"deviceInfo":{"devEui":"1000000000000001"},"fPort":2,"data":"AQ==",
        "object":{"battery":2.978,"sensorTemperature":4.5,"humidity":50,"pulseCount":12,"probe":null}}"#;
    let draft = proposed(uplink);
    assert_eq!(
        readings(&draft, uplink),
        ["RelativeHumidity=50 %", "battery=2.978", "pulseCount=12", "sensorTemperature=4.5"]
    );
    for text in ["2.978 (unit unknown)", "ASSUMED to be %", "not mapped: $.object.probe", "$.data, $.fPort"] {
        assert_reports(&draft, text);
    }
    assert_eq!(readings(&proposed_with(&[uplink], None, &["battery=V"]).unwrap(), uplink)[1], "battery=2.978 V");
    assert!(proposed_with(&[uplink], None, &["batery=V"]).is_err());
    let chosen = proposed_with(&[uplink], Some("cold-chain"), &[]).unwrap();
    assert_eq!(readings(&chosen, uplink), ["RelativeHumidity=50 %"]);
    assert_reports(&chosen, "not mapped: $.object.battery: its unit is unknown");
    assert_reports(&chosen, "not mapped: $.object.pulseCount");
}

#[test]
fn uses_a_bundled_model_only_if_it_loses_nothing() {
    let reefer = r#"{"time": "2026-03-01T12:00:00Z", "tempF": 39.2, "gps": {"lat": 52.52, "lng": 13.4}}"#;
    assert_eq!(proposed(reefer).document["model"], "urn:pervade:model:cold-chain:1");
    assert_eq!(proposed(r#"{"temperature":4.12}"#).document["model"], "urn:pervade:model:climate:1");
    assert!(proposed(r#"{"temperature":4.125}"#).document["model"].is_object());
}

#[test]
fn asks_which_register_is_the_total() {
    let example = r#"{"energy_kwh": 1.5, "lifetime_kwh": 8123, "pulses": 7}"#;
    let unsure = proposed(example);
    assert_reports(&unsure, "lifetime total: $.energy_kwh, $.lifetime_kwh?");
    assert!(!unsure.document.to_string().contains("ActiveEnergy"));

    let examples = [json::parse(example.as_bytes(), DEPTH_MAX).unwrap()];
    let with_total = |name: &str| propose(&examples, &Wishes { total: Some(name.to_owned()), ..Wishes::default() });
    let chosen = with_total("lifetime_kwh").unwrap();
    assert_eq!(readings(&chosen, example), ["ActiveEnergy=8123000 W.h", "energy_kwh=1.5 kW.h", "pulses=7"]);
    assert_eq!(chosen.document["model"]["properties"][0]["kind"], "Counter");
    assert!(with_total("pulses").is_err_and(|reason| reason.contains("needs a unit")));
    assert!(with_total("sum").is_err_and(|reason| reason.contains("no example")));
}

#[test]
fn infers_units_and_kinds() {
    for (example, expected) in [
        (r#"{"aenergy":{"total":11679.7}}"#, "ActiveEnergy=11679.7 W.h"),
        (r#"{"ENERGY":{"Total":3.1}}"#, "ActiveEnergy=3100 W.h"),
        (r#"{"energy":3.18,"linkquality":9}"#, "ActiveEnergy=3180 W.h, linkquality=9"),
        (r#"{"temperature_F":70.7}"#, "Temperature=21.5 Cel"),
        (r#"{"pressure":{"value":0.5,"unit":"bar"}}"#, "pressure.value=0.5 bar"),
        (r#"{"A":{"Temperature":70.7},"TempUnit":"F"}"#, "Temperature=21.5 Cel"),
        (
            r#"{"import_kwh":7,"voltage_c":230,"fw":"1.10","level":"1.10"}"#,
            r#"fw="1.10", import_kwh=7 kW.h, level=1.1, voltage_c=230"#,
        ),
        (
            r#"{"payload":{"grid":"1.50","currentDraw":"2","nodeId":"7"}}"#,
            r#"payload.currentDraw=2, payload.grid=1.5, payload.nodeId="7""#,
        ),
        (r#"{"soil":{"value":0,"unit":"°C"},"depth":3}"#, "depth=3, soil.value=0 Cel"),
        (
            r#"{"state":"72.5","attributes":{"device_class":"temperature","unit_of_measurement":"F"}}"#,
            r#"Temperature=22.5 Cel, attributes.device_class="temperature""#,
        ),
    ] {
        assert_eq!(readings(&proposed(example), example).join(", "), expected);
    }
}

#[test]
fn combines_examples_and_reads_arrays_of_another_length_or_order() {
    let both = proposed_with(&[r#"{"a":1,"b":null}"#, r#"{"b":true}"#], None, &[]).unwrap();
    assert_eq!(readings(&both, r#"{"a":1.5,"b":false}"#), ["a=1.5", "b=false"]);
    let series = proposed(r#"[{"ts":1797609600,"v":1}]"#);
    assert_eq!(readings(&series, r#"[{"ts":1797609600,"v":2},{"ts":1797609660,"v":3}]"#), ["v=2", "v=3"]);
    let tags = proposed(r#"[{"id":"a","v":1},{"id":"b","v":2}]"#);
    assert_eq!(readings(&tags, r#"[{"id":"b","v":3}]"#), [r#"b.id="b""#, "b.v=3"]);
    assert_reports(&tags, "those that no example has are left out");
    let named = proposed(r#"[{"type":"a","value":1},{"type":"b","value":2}]"#);
    assert_eq!(readings(&named, r#"[{"type":"b","value":3}]"#), [r#"b.type="b""#, "b.value=3"]);
}

#[test]
fn examples_with_different_array_shapes_map_each_value_once() {
    let shapes = [
        r#"[{"type":"a","ts":1797609600,"v":7}]"#,
        r#"[{"type":"a","ts":1797609600,"v":7},{"type":"a","ts":1797609660,"v":8}]"#,
        r#"[{"type":"a","ts":1797609600,"v":7},{"type":"b","ts":1797609600,"v":8}]"#,
        r#"[{"v":7},{"v":8}]"#,
    ];
    for (first, second) in shapes.iter().flat_map(|first| shapes.map(|second| (*first, second))) {
        let found = readings(&proposed_with(&[first, second], None, &[]).unwrap(), first);
        assert_eq!(found.iter().filter(|line| line.ends_with("=7")).count(), 1, "{first} {second}: {found:?}");
    }
}

#[test]
fn lists_the_values_that_exceed_a_model() {
    let unmapped = |count| proposed(&json!(vec![1; count]).to_string()).report.concat().matches("not mapped").count();
    assert_eq!([PROPERTIES_MAX, PROPERTIES_MAX + 1].map(unmapped), [0, 1]);
}

#[test]
fn picks_top_level_timestamp() {
    for (text, path, format) in [
        (r#"{"v":1,"params":{"sys":{"time":"17:00"},"ts":1797609600.5}}"#, "$.params.ts", "unix-s"),
        (r#"{"v":1,"a":{"timestamp":1797600000},"timestamp":1797609600000}"#, "$.timestamp", "unix-ms"),
        (r#"{"v":1,"timestamp":"1797609600"}"#, "$.timestamp", "unix-s"),
        (r#"{"v":1,"ts":1797609600000000}"#, "$.ts", "unix-us"),
        (r#"{"v":1,"at":"20261218T170000Z"}"#, "$.at", "iso8601"),
    ] {
        assert_eq!(proposed(text).document["time"], json!({"path": path, "format": format}), "{text}");
    }
    assert_eq!(proposed(r#"{"v":1,"time":"17:00","uptime":5}"#).document["time"], Value::Null);
}

#[test]
fn recognizes_senml_records_by_object_name_and_unit() {
    let pack = r#"[{"bn":"/3303/0/","n":"5700","v":21.5},{"bn":"urn:dev:mac:0024befffe804ff1/","n":"rh","v":48},
        {"n":"u1","u":"V","v":1},{"n":"x","u":"dBm","v":2}]"#;
    let other = pack.replace("/0/", "/1/").replace("ff1", "ff2");
    assert_eq!(
        readings(&proposed(pack), &other),
        ["RelativeHumidity=48 %", "Temperature=21.5 Cel", "Voltage=1 V", "x=2"]
    );
    assert!(proposed(pack).document["subject"].is_null());
    assert!(proposed(r#"[{"n":"urn:dev:mac:0024befffe804ff1/rh","v":48}]"#).document["subject"].is_object());
    let probes = r#"{"e":[{"n":"/3303/0/5700","v":1},{"n":"/3303/1/5700","v":2}]}"#;
    assert_eq!(readings(&proposed(probes), probes), ["%2F3303%2F1%2F5700=2 Cel", "Temperature=1 Cel"]);
    let by_unit = r#"[{"bn":"urn:dev:ow:10e2","u":"%RH","v":20},{"u":"Cel","v":3}]"#;
    assert_eq!(readings(&proposed(by_unit), by_unit), ["RelativeHumidity=20 %", "Temperature=3 Cel"]);
    for other in [r#"{"t":1}"#, "[1,2]", r#"[{"temp":21.5}]"#] {
        assert_eq!(proposed(other).document["format"], "Json", "{other}");
    }
}

fn scalars(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(scalars).collect(),
        Value::Object(members) => members.values().flat_map(scalars).collect(),
        scalar => vec![scalar.to_string()],
    }
}

fn documents() -> impl Strategy<Value = Value> {
    let fraction = (-999..999).prop_map(|number| json!(f64::from(2 * number + 1) / 256.0));
    let scalar = prop_oneof![fraction, any::<bool>().prop_map(Value::from), "x[a-c']{0,2}".prop_map(Value::from)];
    scalar.prop_recursive(3, 27, 3, |inner| {
        let members = prop::collection::btree_map("temp|battery|type|value|[a1.'\"@ é]{0,2}", inner.clone(), 1..4);
        prop_oneof![
            members.prop_map(|members| json!(members)),
            prop::collection::vec(inner, 1..4).prop_map(Value::from)
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_scalar_is_read_once_and_unchanged(document in documents()) {
        let text = document.to_string();
        let mut expected = scalars(&document);
        let readings = readings(&proposed(&text), &text);
        let mut found: Vec<_> = readings.iter().map(|line| line.split(['=', ' ']).nth(1).unwrap()).collect();
        found.sort_unstable();
        expected.sort();
        prop_assert_eq!(found, expected);
    }
}

/// Returns the subject, the number and the time in seconds of each reading of a payload that arrives at `NOW_MS`.
fn dated(proposal: &Proposal, payload: &str) -> Vec<(B256, String, u64)> {
    let mapping = compiled(proposal);
    let found = mapping.normalize(B256::ZERO, payload.as_bytes(), trial::NOW_MS, &mut WorkCounter::default()).unwrap();
    found.iter().map(|it| (it.subject, it.number.to_string(), it.time_ms / 1_000)).collect()
}

fn part(name: &str) -> B256 {
    keccak256([B256::ZERO.as_slice(), name.as_bytes()].concat())
}

fn reports(proposal: &Proposal, text: &str) -> bool {
    proposal.report.iter().any(|line| line.contains(text))
}

#[test]
fn a_buffered_position_is_dated_by_its_fix() {
    // 09:00 is 1,796,115,600.
    let position = r#"{"serverTime":"2026-12-01T11:00:00Z","deviceTime":"2026-12-01T09:05:00Z",
        "fixTime":"2026-12-01T09:00:00Z","valid":true,"latitude":52.5,"longitude":13.4}"#;
    let forwarded = format!(r#"{{"position":{position},"device":{{"uniqueId":"1"}}}}"#);
    let bundled = proposed(&forwarded);
    assert_reports(&bundled, "bundled mapping cold-chain/traccar");
    assert_eq!(Vec::from_iter(dated(&bundled, &forwarded).iter().map(|it| it.2)), [1_796_115_600]);

    let draft = proposed(position);
    assert_eq!(draft.document["time"]["path"], "$.fixTime");
    assert_reports(&draft, "one of $.deviceTime, $.serverTime");
    assert!(!reports(&proposed_with(&[&forwarded], Some("position"), &[]).unwrap(), "bundled mapping"));
}

#[test]
fn says_when_it_uses_no_time_or_position() {
    let lacking = proposed(r#"{"loggedOn":"2026-12-01T09:00:00Z","geo":"52.5,13.4","temperature":4}"#);
    assert_reports(&lacking, "no time is used, so even a delayed reading is dated by its arrival; which");
    assert_reports(&lacking, "one of $.loggedOn");
    assert_reports(&lacking, r#"no position is used; add a rule with "position" if the coordinates are among $.geo"#);

    let complete = proposed(r#"{"ts":1796115600,"lat":52.5,"lon":13.4}"#);
    assert!(!reports(&complete, "is used") && !reports(&complete, "which time"), "{:?}", complete.report);
    assert!(!reports(&proposed(r#"[{"ts":1796115600,"v":1}]"#), "no time"));
}

#[test]
fn a_drafted_position_needs_a_fix_and_keeps_its_accuracy() {
    let message = |latitude: f64, longitude: f64, is_valid: bool| {
        json!({"gps_lat": latitude, "gps_lon": longitude, "gpsValid": is_valid, "hAcc": 8}).to_string()
    };
    let draft = proposed(&message(0.0, 0.0, false));
    let has_position = |payload: String| readings(&draft, &payload).iter().any(|line| line.starts_with("geo="));
    let fixes =
        [message(52.5, 13.4, true), message(0.0, 13.4, true), message(0.0, 0.0, true), message(52.5, 13.4, false)];
    assert_eq!(fixes.map(has_position), [true, true, false, false]);
    assert!(readings(&draft, &message(52.5, 13.4, true)).contains(&"accuracy=8 m".to_owned()));
    assert_eq!(readings(&proposed(r#"{"acc":8}"#), r#"{"acc":8}"#), ["acc=8"]);

    for (name, with_fix, without) in [
        ("gpsStatus", json!("A"), json!("V")),
        ("fix", json!("3d"), json!("none")),
        ("fixType", json!(3), json!(0)),
        ("numSV", json!(9), json!(0)),
        ("gps_mode", json!(3), json!(1)),
    ] {
        let messages = [with_fix, without].map(|state| json!({"lat": 52.5, "lon": 13.4, name: state}).to_string());
        let draft = proposed(&messages[0]);
        let fixes = messages.map(|it| readings(&draft, &it).iter().any(|line| line.starts_with("geo=")));
        assert_eq!(fixes, [true, false], "{name}");
    }

    for (class, expected) in [("TPV", [true, false]), ("eco", [true, true])] {
        let messages = [3, 1].map(|mode| json!({"class": class, "mode": mode, "lat": 52.5, "lon": 13.4}).to_string());
        let draft = proposed(&messages[0]);
        let fixes = messages.map(|it| readings(&draft, &it).iter().any(|line| line.starts_with("geo=")));
        assert_eq!(fixes, expected, "{class}");
    }

    let point = r#"{"type":"Point","coordinates":[13.4,52.5]}"#;
    assert_eq!(readings(&proposed(point), point)[0], r#"geo={"latitude":52.5,"longitude":13.4} deg"#);
}

#[test]
fn a_chargers_phases_are_added_up_for_each_connector() {
    let sample = |phase| json!({"value": "100000", "measurand": "Energy.Active.Import.Register", "phase": phase});
    let values = json!([{"timestamp": "2026-12-01T09:00:00Z", "sampledValue": (["L1", "L2", "L3"].map(sample))}]);
    let payload = json!({"connectorId": 2, "meterValue": values});
    for message in [json!([2, "7", "MeterValues", payload]), payload] {
        let found = dated(&proposed(&message.to_string()), &message.to_string());
        let totals = Vec::from_iter(found.into_iter().filter(|it| it.0 == part("2")));
        assert_eq!(totals, [(part("2"), "300000".to_owned(), 1_796_115_600)], "{message}");
    }
}

#[test]
fn each_connector_and_probe_has_a_series_of_its_own() {
    let subjects = |example: &str, payload: &str| {
        let found = dated(&proposed(example), payload);
        Vec::from_iter(found.iter().filter(|it| it.1 != "0").map(|it| it.0))
    };
    assert_eq!(subjects(r#"{"connectorId":1,"energy_wh":5}"#, r#"{"connectorId":2,"energy_wh":7}"#), [part("2")]);
    for name in ["probe", "probe_no", "probeIndex", "sensorNumber", "channel_nr"] {
        let message = |number: u8| format!(r#"{{"{name}":{number},"temperature":5}}"#);
        assert_eq!(subjects(&message(1), &message(2)), [part("2")], "{name}");
    }
    let log = r#"[{"ts":1796115600,"probe":"load","t":4},{"ts":1796115660,"probe":"door","t":9}]"#;
    assert_eq!(subjects(log, log), [part("load"), part("door")]);
    let listed = proposed(r#"[{"connectorId":1,"v":5},{"connectorId":2,"v":6}]"#);
    assert_eq!(readings(&listed, r#"[{"connectorId":2,"v":7}]"#), ["2.connectorId=2", "2.v=7"]);

    // A larger number is the probe's measurement, and not its name.
    let logger = r#"{"temperature":5,"probe":14}"#;
    assert_eq!(subjects(logger, logger), [B256::ZERO; 2]);
    assert_reports(&proposed(logger), "Temperature is only $.temperature; if one of $.probe measures the goods");
    assert!(!reports(&proposed(r#"{"temperature":5}"#), "Temperature is only"));
}

/// Returns an event of EdgeX 3, in which the event and each reading have a new UUID.
fn edgex_event(number: u32, temperature: &str) -> String {
    let id = |part: u32| format!("{number:08x}-0000-4000-8000-{part:012x}");
    let reading = |part, name: &str, value: &str, units: &str| {
        json!({
            "id": id(part), "origin": 1_796_115_600_000_000_000_u64, "deviceName": "oven", "profileName": "climate",
            "resourceName": name, "valueType": "Float64", "value": value, "units": units,
        })
    };
    let readings = [reading(1, "Temperature", temperature, "C"), reading(2, "Humidity", "61", "%")];
    let event = json!({
        "apiVersion": "v3", "id": id(0), "deviceName": "oven", "profileName": "climate", "sourceName": "all",
        "origin": 1_796_115_600_000_000_000_u64, "readings": readings,
    });
    event.to_string()
}

#[test]
fn a_draft_from_an_edgex_event_reads_the_next_event() {
    let draft = proposed(&edgex_event(1, "2.150000e+01"));
    assert_eq!(draft.document["time"]["path"], "$.origin");
    let next = dated(&draft, &edgex_event(2, "-4.000000e+00"));
    // The climate model has two decimals.
    let expected = ["-400", "6100"].map(|number| (B256::ZERO, number.to_owned(), 1_796_115_600));
    assert_eq!(next, expected);
}

#[test]
fn ocpp_without_a_connector_keeps_the_bundled_rules() {
    let payload = r#"{"meterValue":[{"timestamp":"2026-12-01T09:00:00Z","sampledValue":[
        {"value":12.5,"measurand":"Energy.Active.Import.Register","unitOfMeasure":{"unit":"Wh","multiplier":3}}]}]}"#;
    for example in [payload.to_owned(), format!(r#"[2,"7","TransactionEvent",{payload}]"#)] {
        let draft = proposed(&example);
        assert_reports(&draft, "ASSUMED to be from connector 1");
        let found = compiled(&draft).read(subject(""), example.as_bytes(), trial::NOW_MS, &mut WorkCounter::default());
        let values =
            found.unwrap().observations.into_iter().map(|it| json::write(it.to_value("").get("value").unwrap()));
        assert_eq!(Vec::from_iter(values), ["12500"]);
    }

    // With a unit of the user's own, the multiplier is still no energy, and the loss is pointed out.
    let other = proposed_with(&[payload], None, &["Energy.Active.Import.Register=W.h"]).unwrap();
    assert_reports(&other, "do not bill by it");
    let multiplier = other.fields.iter().find(|it| it.field.ends_with(".multiplier")).unwrap();
    assert_eq!(multiplier.unit, None);
}

#[test]
fn the_user_assigns_properties_and_the_time() {
    let example = r#"{"t":4,"temp":30,"energy":12.38,"sent":"2026-12-01T09:00:00Z","noise":7}"#;
    let wish = |field: &str, iri: &str| (field.to_owned(), iri.to_owned());
    let wishes = Wishes {
        units: vec![wish("$.t", "Cel")],
        properties: vec![wish("$.t", "http://qudt.org/vocab/quantitykind/Temperature"), wish("$.noise", "")],
        time: Some("$.sent".to_owned()),
        ..Wishes::default()
    };
    let draft = propose(&[json::parse(example.as_bytes(), DEPTH_MAX).unwrap()], &wishes).unwrap();
    assert_eq!(draft.document["time"]["path"], "$.sent");
    let field = |name: &str| draft.fields.iter().find(|it| it.field == name).unwrap();
    assert!(field("$.t").property.as_ref().unwrap().ends_with("/Temperature"));
    assert_eq!(field("$.temp").property.as_deref(), Some("urn:pervade:field:temp"));
    assert_eq!(field("$.noise").property, None);
    assert_eq!(field("$.energy").unit_basis, Some(UnitBasis::Unknown));
}

#[test]
fn another_field_leaves_a_tracker_the_scales_that_agreements_need() {
    let exponent = |example: &str, end: &str| {
        let mapping = compiled(&proposed(example));
        mapping.model().properties().iter().find(|it| it.iri.ends_with(end)).unwrap().exponent
    };
    let tracker = r#"{"tempF":41.3,"lat":52.5,"lon":13.4,"accuracy":12,"door":false}"#;
    assert!(readings(&proposed(tracker), tracker).contains(&"Temperature=5.17 Cel".to_owned()));
    assert_eq!(exponent(tracker, "/Temperature"), -2);
    assert_eq!(exponent(tracker, "/accuracy"), 0);
    assert_eq!(exponent(r#"{"temperature":4.5,"door":false}"#, "/Temperature"), -2);
    // A finer example is not rounded.
    assert_eq!(exponent(r#"{"temperature":4.0625,"door":false}"#, "/Temperature"), -6);
}
