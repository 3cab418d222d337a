//! `pervade mapping init`: generates a draft mapping from an example payload.
//!
//! ```text
//!  example ──► named values ──► model properties with matching names ──► rules, tested on the example
//! ```
//!
//! SenML records are recognized by their LwM2M object, their name or their unit.
//!
//! The result is a guess: a unit may be missing, or a name may mean something else. The command therefore runs the
//! draft on the example and prints the observations, so that the author can correct it.
use super::{
    InitArgs,
    files::{self, MODELS, file_error},
};
use pervade_contracts::Rules;
use pervade_node::NodeError;
use pervade_semantics::{
    Format, Mapping, Property, SemanticModel, ValueKind, WorkCounter,
    json::{self, DocumentValue},
    limits::DEPTH_MAX,
    number::Decimal,
    senml::{self, Measurement, Record},
    subject,
};
use serde_json::{Map, json};
use std::{borrow::Cow, path::Path};

/// The bundled envelopes.
const ENVELOPES: [(&str, &str); 7] = [
    ("chirpstack", include_str!("../../../../contracts/envelopes/chirpstack.json")),
    ("chirpstack-3", include_str!("../../../../contracts/envelopes/chirpstack-3.json")),
    ("helium", include_str!("../../../../contracts/envelopes/helium.json")),
    ("loriot", include_str!("../../../../contracts/envelopes/loriot.json")),
    ("the-things-stack", include_str!("../../../../contracts/envelopes/the-things-stack.json")),
    ("thingpark", include_str!("../../../../contracts/envelopes/thingpark.json")),
    ("aws-iot-core-lorawan", include_str!("../../../../contracts/envelopes/aws-iot-core-lorawan.json")),
];

/// The suffixes of property IRIs, each with the field names that devices commonly use. Names are compared without case
/// and punctuation.
const NAMES: [(&str, &[&str]); 15] = [
    ("Temperature", &["temperature", "temp", "tempc", "tc", "temperaturec", "tempf", "tf", "temperaturef"]),
    ("RelativeHumidity", &["humidity", "relativehumidity", "hum", "rh"]),
    ("AtmosphericPressure", &["pressure", "pressurehpa", "barometricpressure", "airpressure", "baro", "barometer"]),
    ("carbon_dioxide_in_air", &["co2", "co2ppm", "carbondioxide"]),
    ("Voltage", &["voltage", "volt", "batteryvoltage", "batv", "vbat"]),
    ("StateOfCharge", &["battery", "batterylevel", "batt", "soc"]),
    ("ActivePower", &["power", "activepower", "apower", "watt"]),
    ("ActiveEnergy", &["energy", "totalenergy", "total", "kwh"]),
    ("ElectricCurrent", &["current", "ampere", "amps"]),
    ("Altitude", &["altitude", "alt", "height"]),
    ("Speed", &["speed", "velocity", "vel"]),
    ("State", &["state", "status", "mode"]),
    ("Count", &["count", "counter", "parts"]),
    ("RotationalFrequency", &["rpm", "spindlespeed", "rotation"]),
    ("geo", &["latitude", "lat"]),
];
const TIMES: [&str; 11] = [
    "time",
    "timestamp",
    "ts",
    "unixtime",
    "tst",
    "datetime",
    "observedat",
    "sourcetimestamp",
    "lastseen",
    "at",
    "receivedat",
];
/// The prefix and suffix of LwM2M record names, with their meaning.
const RESOURCES: [(&str, &str, &str); 14] = [
    ("3303/", "/5700", "temperature"),
    ("3304/", "/5700", "humidity"),
    ("3315/", "/5700", "pressure"),
    ("3316/", "/5700", "voltage"),
    ("3317/", "/5700", "current"),
    ("3328/", "/5700", "power"),
    ("3305/", "/5800", "power"),
    ("3305/", "/5805", "energy"),
    ("3331/", "/5805", "energy"),
    ("3336/", "/5514", "latitude"),
    ("3336/", "/5515", "longitude"),
    ("6/", "/0", "latitude"),
    ("6/", "/1", "longitude"),
    ("6/", "/2", "altitude"),
];
/// The SenML units, with the quantity that each measures.
const UNITS: [(&str, &str); 13] = [
    ("Cel", "temperature"),
    ("K", "temperature"),
    ("%RH", "humidity"),
    ("Pa", "pressure"),
    ("V", "voltage"),
    ("A", "current"),
    ("W", "power"),
    ("J", "energy"),
    ("Wh", "energy"),
    ("kWh", "energy"),
    ("lat", "latitude"),
    ("lon", "longitude"),
    ("m/s", "speed"),
];
const DEVICES: [&str; 6] = ["deveui", "eui", "ieeeaddr", "ieeeaddress", "mac", "macaddress"];
/// The paths at which network servers put payloads that they have already decoded.
const DECODED: [&str; 2] = ["object", "uplink_message.decoded_payload"];
/// The maximum number of values examined in an example.
const LEAVES_MAX: usize = 1_000;

/// A scalar value in the example.
struct Leaf<'a> {
    path: String,
    /// The field name in lowercase, without punctuation.
    name: String,
    value: Cow<'a, DocumentValue>,
    /// Whether the payload specifies the value's unit.
    has_unit: bool,
}

pub(super) fn run(args: &InitArgs) -> Result<(), NodeError> {
    let file = &args.from;
    let payload = files::read(file, Rules::LATEST.mapping.payload_bytes_max)?;
    let example = json::parse(&payload, DEPTH_MAX)
        .map_err(|error| file_error(file, format!("{error}; the example must be JSON")))?;
    let mut decoded = Vec::new();
    for path in DECODED {
        if let Some(value) = path.split('.').try_fold(&example, |value, name| value.get(name)) {
            collect(value, &format!("$.{path}"), "", &mut decoded);
        }
    }
    decoded.retain(|leaf| NAMES.iter().any(|(_, names)| names.contains(&leaf.name.as_str())));
    if let Some(name) = envelope_of(&example).filter(|_| decoded.is_empty()) {
        let reason = format!(
            "this is a {name} message: write a mapping for the device's own payload, or pick one from contracts/models, \
             and wrap it with: pervade mapping wrap contracts/envelopes/{name}.json MAPPING"
        );
        return Err(file_error(file, reason));
    }
    let pack = pack_of(&example);
    let mut leaves = Vec::new();
    match &pack {
        Some(pack) => leaves.extend(pack.iter().filter_map(leaf)),
        None => collect(&example, "$", "", &mut leaves),
    }
    name_state(&mut leaves);
    // In a network server's message, only the decoded payload holds readings. The time and the device ID come from the
    // envelope.
    let values = if decoded.is_empty() { &leaves } else { &decoded };
    let models = match &args.model {
        Some(model) => vec![(files::read(model, Rules::LATEST.mapping.program_bytes_max)?, model.as_path())],
        None => MODELS.iter().map(|text| (text.as_bytes().to_vec(), Path::new("contracts/models"))).collect(),
    };
    let mut best: Option<(SemanticModel, Vec<serde_json::Value>)> = None;
    for (text, file) in models {
        let model = SemanticModel::parse(&text).map_err(|error| files::mapping_error(file, &error))?;
        let rules: Vec<_> = model.properties().iter().filter_map(|property| rule(property, values)).collect();
        if best.as_ref().is_none_or(|(_, known)| known.len() < rules.len()) {
            best = Some((model, rules));
        }
    }
    let Some((model, rules)) = best.filter(|(_, rules)| !rules.is_empty()) else {
        let names: Vec<_> = leaves.iter().take(20).map(|leaf| leaf.path.as_str()).collect();
        let reason = format!("no field name in the example is recognized; found {}", names.join(", "));
        return Err(file_error(file, reason));
    };
    let mut document = Map::new();
    let format = if pack.is_some() { Format::SenmlJson } else { Format::Json };
    document.insert("format".into(), format.name().into());
    document.insert("model".into(), model.iri().into());
    if pack.is_none() {
        document.extend(time(&leaves).map(|time| ("time".into(), time)));
    }
    let device = pack.as_deref().map_or_else(|| device(&leaves), device_of);
    document.extend(device.map(|device| ("subject".into(), device)));
    document.insert("observations".into(), rules.into());
    let document = serde_json::Value::Object(document);
    println!("{document:#}");
    let unmapped = unmapped(values, &document);
    if !unmapped.is_empty() {
        eprintln!("not mapped: {}. Add a rule for each field that you need, or pass --model", unmapped.join(", "));
    }
    show(&model, format, &document, &payload).map_err(|reason| file_error(file, reason))
}

/// Returns the paths of the values that a mapping does not use.
fn unmapped<'a>(leaves: &'a [Leaf<'_>], document: &serde_json::Value) -> Vec<&'a str> {
    let text = document.to_string();
    leaves.iter().map(|leaf| leaf.path.as_str()).filter(|path| !text.contains(&json!(path).to_string())).collect()
}

/// Prints the observations that the draft mapping decodes from the example.
fn show(model: &SemanticModel, format: Format, document: &serde_json::Value, payload: &[u8]) -> Result<(), String> {
    let mapping =
        Mapping::compile(model, format, document.to_string().as_bytes()).map_err(|error| error.to_string())?;
    let reading =
        mapping.read(subject(""), payload, 0, &mut WorkCounter::default()).map_err(|error| error.to_string())?;
    eprintln!("model {}; observations in the example:", model.iri());
    for observation in &reading.observations {
        let iri = model
            .properties()
            .iter()
            .find(|property| property.id == observation.property)
            .map_or("", |property| &property.iri);
        let value = observation.to_value(iri).get("value").map(json::write).unwrap_or_default();
        eprintln!("  {iri}: {value} {}", observation.unit);
    }
    reading.rejected.iter().for_each(|rejection| eprintln!("  rejected, {}: {}", rejection.rule, rejection.reason));
    Ok(())
}

fn collect<'a>(value: &'a DocumentValue, path: &str, name: &str, leaves: &mut Vec<Leaf<'a>>) {
    if leaves.len() >= LEAVES_MAX {
        return;
    }
    match value {
        DocumentValue::Object(members) => {
            for (name, value) in members {
                let plain = !name.is_empty()
                    && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
                    && !name.starts_with(|c: char| c.is_ascii_digit());
                let path = if plain { format!("{path}.{name}") } else { format!("{path}[{}]", quoted(name)) };
                collect(value, &path, name, leaves);
            }
        }
        DocumentValue::Array(elements) => {
            for (index, value) in elements.iter().enumerate() {
                collect(value, &format!("{path}[{index}]"), name, leaves);
            }
        }
        value => {
            let name = plain(name);
            leaves.push(Leaf { path: path.to_owned(), name, value: Cow::Borrowed(value), has_unit: false });
        }
    }
}

/// Names the `state` value after `attributes.device_class`, which is how Home Assistant identifies a reading.
fn name_state(leaves: &mut [Leaf<'_>]) {
    let class = leaves.iter().find(|leaf| leaf.path == "$.attributes.device_class");
    let Some(class) = class.and_then(|leaf| leaf.value.as_text()).map(plain) else { return };
    leaves.iter_mut().filter(|leaf| leaf.path == "$.state").for_each(|leaf| leaf.name.clone_from(&class));
}

fn plain(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).collect::<String>().to_lowercase()
}

/// Returns the example's records if it is a SenML pack (RFC 8428 or LwM2M 1.0).
fn pack_of(example: &DocumentValue) -> Option<Vec<Record>> {
    let records = example.as_array().or_else(|| example.get("e")?.as_array())?;
    let has_name = |record: &DocumentValue| ["n", "bn"].iter().any(|name| record.get(name).is_some());
    let pack = records.iter().any(has_name).then(|| senml::resolve(example, 0, &mut WorkCounter::default()))?.ok()?;
    Some(pack).filter(|pack| !pack.is_empty())
}

/// Converts a SenML record into a leaf whose path selects all records of the same kind.
fn leaf<'a>(record: &Record) -> Option<Leaf<'a>> {
    let value = match record.value.as_ref()? {
        Measurement::Number(number) => DocumentValue::Number(number.clone()),
        Measurement::Text(text) => DocumentValue::Text(text.clone()),
        Measurement::Bool(truth) => DocumentValue::Bool(*truth),
        Measurement::Data(bytes) => DocumentValue::Bytes(bytes.clone()),
    };
    let resource = RESOURCES.iter().find_map(|(object, end, meaning)| {
        let start = record.name.find(object).filter(|start| *start == 0 || record.name[..*start].ends_with('/'))?;
        let object = record.name.get(..start + object.len())?;
        record.name.ends_with(end).then(|| (format!("{object}*{end}"), (*meaning).to_owned()))
    });
    let (path, name) = resource.unwrap_or_else(|| {
        let suffix = record.name.rsplit([':', '/']).next().unwrap_or_default();
        let path = if suffix == record.name { suffix.to_owned() } else { format!("*{suffix}") };
        let is_known = NAMES.iter().any(|(_, names)| names.contains(&plain(suffix).as_str()));
        let by_unit = UNITS.iter().find(|(unit, _)| record.unit.as_deref() == Some(unit));
        let name = by_unit.filter(|_| !is_known).map_or_else(|| plain(suffix), |(_, meaning)| (*meaning).to_owned());
        (path, name)
    });
    Some(Leaf { path, name, value: Cow::Owned(value), has_unit: record.unit.is_some() })
}

/// Returns a subject rule if all record names start with a device's EUI.
fn device_of(pack: &[Record]) -> Option<serde_json::Value> {
    let is_eui = |record: &Record| record.name.strip_prefix("urn:dev:mac:").is_some_and(|rest| rest.len() >= 16);
    pack.iter().all(is_eui).then(|| json!({"eui": {"value": "@~", "match": "urn:dev:mac:{:16}{*}"}}))
}

fn quoted(name: &str) -> String {
    json::write(&DocumentValue::Text(name.to_owned()))
}

/// Returns a rule for the property if the example has a matching field.
fn rule(property: &Property, leaves: &[Leaf<'_>]) -> Option<serde_json::Value> {
    let (_, names) = NAMES.iter().find(|(end, _)| property.iri.ends_with(end))?;
    let named = |names: &[&str]| names.iter().find_map(|name| leaves.iter().find(|leaf| leaf.name == *name));
    let leaf = named(names)?;
    if property.kind == ValueKind::Position {
        let longitude = named(&["longitude", "lon", "lng", "long"])?;
        return Some(
            json!({"property": property.iri, "position": {"latitude": leaf.path, "longitude": longitude.path}}),
        );
    }
    let mut rule = json!({"property": property.iri, "value": leaf.path});
    if property.kind == ValueKind::Number
        && !leaf.has_unit
        && let Some(members) = rule.as_object_mut()
        && let Some(unit) = unit(property, leaf, leaves)
    {
        members.insert("unit".into(), unit);
    }
    Some(rule)
}

/// Returns the unit that the example specifies next to a value, or that the value's name or magnitude suggests.
fn unit(property: &Property, leaf: &Leaf<'_>, leaves: &[Leaf<'_>]) -> Option<serde_json::Value> {
    let short = leaf.name.trim_end_matches(['c', 'f']);
    let sibling = leaves.iter().find(|other| {
        let names = [
            format!("{}unit", leaf.name),
            format!("{short}unit"),
            "tempunit".into(),
            "unit".into(),
            "unitofmeasurement".into(),
        ];
        let position = names.iter().position(|name| *name == other.name);
        position.is_some_and(|position| position != 2 || property.unit == "Cel") && other.value.as_text().is_some()
    });
    if let Some(sibling) = sibling {
        return Some(json!({"path": sibling.path}));
    }
    let number = leaf.value.as_number()?;
    let above = |limit: i32| *number > limit.into();
    let unit = match (property.unit.as_str(), leaf.name.as_str()) {
        ("Cel", "tempf" | "tf" | "temperaturef") => "[degF]",
        ("Pa", _) if !above(2_000) => "hPa",
        ("V", _) if above(1_000) => "mV",
        ("W.h", "kwh") => "kW.h",
        // Tasmota reports kWh, whereas Shelly reports Wh.
        ("W.h", "total") if leaf.path.ends_with("ENERGY.Total") => "kW.h",
        // zigbee2mqtt reports kWh.
        ("W.h", "energy") if leaves.iter().any(|other| other.name == "linkquality") => "kW.h",
        _ => return None,
    };
    Some(unit.into())
}

/// Returns a rule for the least nested timestamp. More deeply nested ones apply only to parts of the message.
fn time(leaves: &[Leaf<'_>]) -> Option<serde_json::Value> {
    let known = leaves.iter().filter(|leaf| TIMES.contains(&leaf.name.as_str()));
    let readable = known.filter_map(|leaf| Some((leaf, time_format(&leaf.value)?)));
    let rank = |name: &str| TIMES.iter().position(|known| *known == name);
    let (leaf, format) =
        readable.min_by_key(|(leaf, _)| (leaf.path.matches(['.', '[']).count(), rank(leaf.name.as_str())))?;
    let mut time = json!({"path": leaf.path, "format": format});
    let text = leaf.value.as_text().filter(|_| format == "iso8601").unwrap_or("Z");
    let clock = text.split_once(['T', ' ']).map_or("Z", |(_, clock)| clock);
    if !clock.contains(['Z', 'z', '+', '-'])
        && let Some(members) = time.as_object_mut()
    {
        eprintln!("the timestamps have no time zone: \"zone\" is set to UTC, so correct it if they are local times");
        members.insert("zone".into(), "UTC".into());
    }
    Some(time)
}

/// Detects the format of a timestamp. Returns `None` for other values, such as a time of day without a date.
fn time_format(value: &DocumentValue) -> Option<&'static str> {
    let of_number = |number: &Decimal| {
        let above = |power: u32| *number > 10i64.pow(power).into();
        let formats = [(17, "unix-ns"), (14, "unix-us"), (11, "unix-ms"), (9, "unix-s")];
        formats.into_iter().find(|(power, _)| above(*power)).map(|(_, format)| format)
    };
    match value {
        DocumentValue::Number(number) => of_number(number),
        DocumentValue::Text(text) if text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') => {
            of_number(&Decimal::parse(text).ok()?)
        }
        DocumentValue::Text(text) => {
            let digits = text.bytes().take_while(|byte| byte.is_ascii_digit() || *byte == b'-').count();
            (digits >= 8 && text.starts_with(|first: char| first.is_ascii_digit())).then_some("iso8601")
        }
        _ => None,
    }
}

fn device(leaves: &[Leaf<'_>]) -> Option<serde_json::Value> {
    let leaf = DEVICES.iter().find_map(|name| leaves.iter().find(|leaf| leaf.name == *name))?;
    Some(json!({"eui": leaf.path}))
}

/// Returns the name of the network server whose envelope matches the example.
fn envelope_of(example: &DocumentValue) -> Option<&'static str> {
    let has_content = |text: &str| {
        let envelope: serde_json::Value = serde_json::from_str(text).ok()?;
        ["/content/value", "/content/port", "/subject/eui"].iter().try_for_each(|pointer| {
            let path = envelope.pointer(pointer)?.as_str()?;
            pervade_semantics::jsonpath::Path::parse(path).ok()?.find(example, example).map(drop)
        })
    };
    ENVELOPES.iter().find(|(_, text)| has_content(text).is_some()).map(|(name, _)| *name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> DocumentValue {
        json::parse(text.as_bytes(), DEPTH_MAX).unwrap()
    }

    /// Returns the value path and unit, and the time rule, that are generated for an example.
    fn proposed(text: &str, end: &str) -> (serde_json::Value, serde_json::Value) {
        let example = parsed(text);
        let mut leaves = Vec::new();
        collect(&example, "$", "", &mut leaves);
        name_state(&mut leaves);
        let models = MODELS.iter().map(|text| SemanticModel::parse(text.as_bytes()).unwrap());
        let properties: Vec<_> = models.flat_map(|model| model.properties().to_vec()).collect();
        let property = properties.iter().find(|property| property.iri.ends_with(end)).unwrap();
        let rule = rule(property, &leaves).unwrap_or_default();
        (json!([rule["value"], rule["unit"]]), time(&leaves).unwrap_or_default())
    }

    #[test]
    fn infers_vendor_specific_units() {
        for (text, end, expected) in [
            (r#"{"aenergy":{"total":11679.7}}"#, "ActiveEnergy", json!(["$.aenergy.total", null])),
            (r#"{"ENERGY":{"Total":3.1}}"#, "ActiveEnergy", json!(["$.ENERGY.Total", "kW.h"])),
            (r#"{"energy":3.18,"linkquality":9}"#, "ActiveEnergy", json!(["$.energy", "kW.h"])),
            (r#"{"temperature_F":70.7}"#, "Temperature", json!(["$.temperature_F", "[degF]"])),
            (
                r#"{"state":"72.5","attributes":{"device_class":"temperature","unit_of_measurement":"F"}}"#,
                "Temperature",
                json!(["$.state", {"path": "$.attributes.unit_of_measurement"}]),
            ),
        ] {
            assert_eq!(proposed(text, end).0, expected, "{text}");
        }
    }

    #[test]
    fn picks_top_level_timestamp() {
        for (text, path, format) in [
            (r#"{"params":{"sys":{"time":"17:00"},"ts":1797609600.5}}"#, "$.params.ts", "unix-s"),
            (r#"{"a":{"timestamp":1797600000},"timestamp":1797609600000}"#, "$.timestamp", "unix-ms"),
            (r#"{"timestamp":"1797609600"}"#, "$.timestamp", "unix-s"),
            (r#"{"ts":1797609600000000}"#, "$.ts", "unix-us"),
            (r#"{"at":"20261218T170000Z"}"#, "$.at", "iso8601"),
        ] {
            assert_eq!(proposed(text, "Temperature").1, json!({"path": path, "format": format}), "{text}");
        }
        assert_eq!(proposed(r#"{"time":"17:00","uptime":5}"#, "Temperature").1, serde_json::Value::Null);
    }

    #[test]
    fn recognizes_senml_records_by_object_name_and_unit() {
        let example = r#"[{"bn":"/3303/0/","n":"5700","v":21.5},{"bn":"urn:dev:mac:0024befffe804ff1/","n":"rh","v":48},
            {"n":"t1","u":"Cel","v":1},{"n":"x","v":2}]"#;
        let pack = pack_of(&parsed(example)).unwrap();
        let leaves: Vec<_> = pack.iter().filter_map(leaf).map(|leaf| (leaf.path, leaf.name, leaf.has_unit)).collect();
        let expected = [("/3303/*/5700", "temperature"), ("*rh", "rh"), ("*t1", "temperature"), ("*x", "x")];
        let expected = expected.map(|(path, name)| (path.to_owned(), name.to_owned(), path == "*t1"));
        assert_eq!(leaves, expected);
        assert_eq!(device_of(&pack), None);
        assert!(device_of(&pack[1..]).is_some());
        assert!(pack_of(&parsed(r#"{"e":[{"n":"/6/0/0","v":52.5}]}"#)).is_some());
        for other in [r#"{"t":1}"#, "[1,2]", r#"[{"temp":21.5}]"#, "[]"] {
            assert_eq!(pack_of(&parsed(other)), None, "{other}");
        }
    }
}
