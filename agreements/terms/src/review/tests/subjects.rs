//! An offer names one of a device's sensors.
use super::world::{World, bundled, document};
use crate::offer::{Report, last_segment};
use alloy_primitives::{B256, keccak256};
use pervade_semantics::subject;
use serde_json::{Value, json};

const DEVICE: &str = "urn:example:truck-7";

fn part(whole: B256, name: &str) -> B256 {
    keccak256([whole.as_slice(), name.as_bytes()].concat())
}

/// Returns the subject that a name stands for, and the subject of the device itself.
fn resolve(program: &str, model: &str, property: &str, name: Option<&str>) -> Result<(B256, B256), String> {
    let mapping = document(program, &bundled(&format!("{model}/model")));
    let world = World { mapping, ..World::new("metered") };
    let given = serde_json::from_value(json!({"device": DEVICE, "property": property, "subject": name})).unwrap();
    let source = crate::offer::resolve_source(&world, &given).map_err(|error| error.to_string())?;
    Ok((source.subject, source.thing))
}

#[test]
fn an_offer_must_choose_between_a_probe_and_its_housing() {
    let logger = bundled("climate/dragino-lht65.mapping");
    let choose = |name| resolve(&logger, "climate", "Temperature", name);
    for name in [None, Some("porbe")] {
        let error = choose(name).unwrap_err();
        assert!(error.contains("name one of probe, urn:example:truck-7 (the built-in or first sensor)"), "{error}");
    }
    let (housing, own) = choose(Some(DEVICE)).unwrap();
    assert_eq!([housing, choose(Some("probe")).unwrap().0], [own, part(own, "probe")]);

    // The logger has only one battery.
    assert_eq!(resolve(&logger, "climate", "Voltage", None).unwrap().0, B256::ZERO);
}

#[test]
fn the_probe_of_a_device_that_an_envelope_names_follows_that_name() {
    let inner: Value = serde_json::from_str(&bundled("climate/elsys.mapping")).unwrap();
    let mut envelope: Value = serde_json::from_str(&bundled("../envelopes/chirpstack")).unwrap();
    envelope["content"]["mapping"] = inner;
    let choose = |name| resolve(&envelope.to_string(), "climate", "Temperature", name);
    for name in [None, Some("probe-1")] {
        assert!(choose(name).is_err_and(|error| error.contains("urn:dev:mac:EUI#probe-1")));
    }
    let probe = choose(Some("urn:dev:mac:0018b20000000b20#probe-1")).unwrap().0;
    assert_eq!(probe, part(subject("urn:dev:mac:0018b20000000b20"), "probe-1"));
}

#[test]
fn only_a_mapping_that_lists_its_subjects_rules_one_out() {
    let own = B256::repeat_byte(1);
    let gives = |model: &str, program: &str, property: &str| {
        let mapping = document(&bundled(&format!("{model}/{program}.mapping")), &bundled(&format!("{model}/model")));
        let subjects = mapping.subjects(mapping.properties.iter().find(|it| last_segment(it) == property).unwrap());
        [B256::ZERO, own, part(own, "probe"), part(own, "2")].map(|it| subjects.can_give(it, own))
    };
    assert_eq!(gives("cold-chain", "json-tracker", "Temperature"), [true, true, false, false].map(Some));
    assert_eq!(gives("climate", "dragino-lht65", "Temperature"), [true, true, true, false].map(Some));
    assert_eq!(gives("smart-meter", "ocpp", "ActiveEnergy")[2..], [None, None]);
    assert_eq!(gives("custody", "epcis", "Temperature"), [Some(true), None, None, None]);
}

#[test]
fn the_review_notes_a_computed_subject_until_a_reading_confirms_it() {
    let is_noted = |world: &World| {
        world.offered_by("seller").findings.iter().any(|it| it.message.contains("no reading has confirmed"))
    };
    let mut machine = World::brief("availability");
    assert!(is_noted(&machine));
    let draft = machine.draft("seller").unwrap();
    let source = &draft.annex.items[0].sources[0];
    let report = Report { mapping: B256::ZERO, subject: source.subject, property: source.property, delay_seconds: 0 };
    machine.reports.push(report);
    assert!(!is_noted(&machine));
    assert!(!is_noted(&World::brief("cold-chain")));
}

#[test]
fn an_offer_must_choose_a_connector() {
    let charger = bundled("smart-meter/ocpp.mapping");
    let choose = |name| resolve(&charger, "smart-meter", "ActiveEnergy", name);
    assert!(
        choose(None).is_err_and(|error| error.ends_with("the sensors in its messages by name or number (such as 1)"))
    );
    let (connector, own) = choose(Some("2")).unwrap();
    assert_eq!([connector, choose(Some("2#L1")).unwrap().0], [part(own, "2"), part(part(own, "2"), "L1")]);
}

#[test]
fn an_offer_names_the_item_and_the_sensor_of_an_epcis_event() {
    let events = bundled("custody/epcis.mapping");
    let choose = |name| resolve(&events, "custody", "Temperature", name);
    assert!(choose(None).is_err());
    let item = subject("urn:epc:id:sscc:4012345.0000000333");
    assert_eq!(choose(Some("urn:epc:id:sscc:4012345.0000000333#urn:x:probe")).unwrap().0, part(item, "urn:x:probe"));
}
