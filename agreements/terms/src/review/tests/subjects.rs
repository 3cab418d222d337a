//! An offer names one of a device's sensors.
use super::world::{World, bundled, document};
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
fn an_offer_must_choose_a_connector() {
    let charger = bundled("smart-meter/ocpp.mapping");
    let choose = |name| resolve(&charger, "smart-meter", "ActiveEnergy", name);
    assert!(choose(None).is_err_and(|error| error.ends_with("NAME (the name or number of a sensor in the messages)")));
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
