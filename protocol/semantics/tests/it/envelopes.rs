//! Checks the bundled envelopes against messages from each network server.
use pervade_semantics::{Format, Mapping, SemanticModel, TimeSource, WorkCounter, subject};
use serde_json::{Value, json};
use std::{fs, path::Path};

/// Returns the message in which each server delivers the payload `017564 0367 1001 0468 60`, according to its manual.
fn messages() -> [(&'static str, Value); 8] {
    let eui = "0018B20000000B20";
    [
        (
            "chirpstack",
            json!({"time": "2018-10-03T13:38:46.882+00:00", "deviceInfo": {"devEui": eui.to_lowercase()}, "fPort": 85,
                "data": "AXVkA2cQAQRoYA=="}),
        ),
        (
            "chirpstack-3",
            json!({"publishedAt": "2018-10-03T13:38:46.882Z", "devEUI": "ABiyAAAACyA=", "fPort": 85, "data": "AXVkA2cQAQRoYA=="}),
        ),
        (
            "helium",
            json!({"type": "uplink", "dev_eui": eui, "port": 85, "payload": "AXVkA2cQAQRoYA==", "reported_at": 1_538_573_926_882u64}),
        ),
        (
            "loriot",
            json!({"cmd": "rx", "ts": 1_538_573_926_882u64, "EUI": eui, "port": 85, "data": "01756403671001046860"}),
        ),
        (
            "the-things-stack",
            json!({"received_at": "2018-10-03T13:38:46.882Z", "end_device_ids": {"dev_eui": eui},
                "uplink_message": {"f_port": 85, "frm_payload": "AXVkA2cQAQRoYA=="}}),
        ),
        (
            "thingpark",
            json!({"DevEUI_uplink": {"Time": "2018-10-03T15:38:46.882+02:00", "DevEUI": eui, "FPort": "85",
                "payload_hex": "01756403671001046860"}}),
        ),
        (
            "aws-iot-core-lorawan",
            json!({"PayloadData": "AXVkA2cQAQRoYA==", "WirelessMetadata": {"LoRaWAN": {"DevEui": eui.to_lowercase(), "FPort": 85,
                "Timestamp": "2018-10-03T13:38:46Z"}}}),
        ),
        (
            "onem2m",
            json!({"m2m:sgn": {"nev": {"rep": {"m2m:cin": {"con": "{\"t\":27.2}", "ct": "20181003T133846,882000"}}}}}),
        ),
    ]
}

#[test]
fn all_envelopes_yield_same_observations() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../contracts");
    let read = |path: &str| fs::read(root.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"));
    let model = SemanticModel::parse(&read("models/climate/model.json")).unwrap();
    let binary: Value = serde_json::from_slice(&read("models/climate/milesight-em300.mapping.json")).unwrap();
    let text = json!({"format": "Json", "observations": [
        {"property": "http://qudt.org/vocab/quantitykind/Temperature", "value": "$.t"}]});
    let envelopes = fs::read_dir(root.join("envelopes")).unwrap().count();
    assert_eq!(envelopes, messages().len());
    for (name, message) in messages() {
        let mut document: Value = serde_json::from_slice(&read(&format!("envelopes/{name}.json"))).unwrap();
        document["content"]["mapping"] = if name == "onem2m" { text.clone() } else { binary.clone() };
        let mapping = Mapping::compile(&model, Format::Json, document.to_string().as_bytes())
            .unwrap_or_else(|error| panic!("{name}: {error}"));
        let given = subject("thing");
        let decoded = mapping.read(given, message.to_string().as_bytes(), 0, &mut WorkCounter::default()).unwrap();
        assert_eq!(decoded.rejected, [], "{name}");
        let device = if name == "onem2m" { given } else { subject("urn:dev:mac:0018b20000000b20") };
        for observation in &decoded.observations {
            assert_eq!((observation.subject, observation.time_ms / 1_000), (device, 1_538_573_926), "{name}");
            assert_eq!(observation.time_source, TimeSource::Payload, "{name}");
        }
        assert_eq!(decoded.observations[0].number.as_i64(), 2_720, "{name}");
        assert_eq!(decoded.observations.len(), if name == "onem2m" { 1 } else { 2 }, "{name}");
    }
}
