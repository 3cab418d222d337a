//! Infers the kind, the quantity and the unit of a field. Every unit records where it comes from.
use super::{
    fields::{Field, StatedUnit, number, plain},
    position::Position,
    trial::Examples,
};
use pervade_rpc_types::UnitBasis;
use pervade_semantics::{Format, ValueKind, json::DocumentValue, number::Decimal};
use serde_json::json;
use std::ops::RangeInclusive;

/// A quantity that the bundled models have.
struct Quantity {
    /// The end of the property's IRI.
    property: &'static str,
    names: &'static [&'static str],
    /// The endings of such a name that state a unit.
    endings: &'static [(&'static str, &'static str)],
    /// The customary units, each with the values for which it is assumed.
    customary: &'static [(&'static str, RangeInclusive<i32>)],
}

/// The property that only a message with a position can have.
pub(super) const ACCURACY: &str = "position/accuracy";
const ANY: RangeInclusive<i32> = i32::MIN..=i32::MAX;
static QUANTITIES: [Quantity; 15] = [
    Quantity {
        property: "Temperature",
        names: &["temperature", "temp", "airtemperature", "ambienttemperature"],
        endings: &[("c", "Cel"), ("f", "[degF]")],
        customary: &[("Cel", -90..=200)],
    },
    Quantity {
        property: "RelativeHumidity",
        names: &["humidity", "relativehumidity", "airhumidity", "hum", "rh"],
        endings: &[],
        customary: &[("%", 0..=100)],
    },
    Quantity {
        property: "AtmosphericPressure",
        names: &["pressure", "barometricpressure", "airpressure", "baro", "barometer"],
        endings: &[("hpa", "hPa")],
        customary: &[("hPa", 800..=1_100), ("Pa", 80_000..=110_000)],
    },
    Quantity {
        property: "carbon_dioxide_in_air",
        names: &["co2", "carbondioxide"],
        endings: &[("ppm", "[ppm]")],
        customary: &[("[ppm]", 100..=100_000)],
    },
    Quantity {
        property: "Voltage",
        names: &["voltage", "volt", "batteryvoltage", "batv", "vbat"],
        endings: &[("v", "V"), ("mv", "mV")],
        customary: &[("V", 0..=999)],
    },
    Quantity {
        property: "StateOfCharge",
        names: &["battery", "batterylevel", "batt", "soc"],
        endings: &[("percent", "%"), ("percentage", "%"), ("pct", "%")],
        customary: &[],
    },
    Quantity {
        property: "ActivePower",
        names: &["power", "activepower", "apower", "watt"],
        endings: &[("w", "W"), ("kw", "kW")],
        customary: &[("W", ANY)],
    },
    Quantity {
        property: "ActiveEnergy",
        names: &["energy", "activeenergy", "totalenergy"],
        endings: &[("wh", "W.h"), ("kwh", "kW.h")],
        customary: &[],
    },
    Quantity {
        property: "ElectricCurrent",
        names: &["current", "ampere", "amps"],
        endings: &[("ma", "mA")],
        customary: &[("A", ANY)],
    },
    Quantity { property: "Altitude", names: &["altitude", "alt"], endings: &[("m", "m")], customary: &[("m", ANY)] },
    Quantity {
        property: "Speed",
        names: &["speed", "velocity", "vel"],
        endings: &[("kmh", "km/h"), ("kmph", "km/h"), ("mph", "[mi_i]/h")],
        customary: &[],
    },
    Quantity {
        property: ACCURACY,
        names: &["accuracy", "acc", "hacc", "horizontalaccuracy", "gpsaccuracy", "positionaccuracy"],
        endings: &[("m", "m")],
        customary: &[("m", ANY)],
    },
    Quantity { property: "State", names: &["state", "status"], endings: &[], customary: &[] },
    Quantity { property: "Count", names: &["count", "counter", "parts"], endings: &[], customary: &[("1", ANY)] },
    Quantity {
        property: "RotationalFrequency",
        names: &["rpm", "spindlespeed"],
        endings: &[],
        customary: &[("/min", ANY)],
    },
];
/// The last words of other names that state a unit. A single letter could also be a phase or a channel.
const UNIT_WORDS: &str = "kwh=kW.h wh=W.h kw=kW mv=mV ma=mA hz=Hz hpa=hPa kpa=kPa ppm=[ppm] ppb=[ppb] mm=mm cm=cm lux=lx \
                          percent=% celsius=Cel";
/// The units that are tried for a unit that a payload spells in its own way.
const COMMON_UNITS: &str = "Cel [degF] % V mV A mA W kW W.h kW.h Pa hPa kPa bar [ppm] [ppb] lx m mm m/s km/h deg s ug/m3 \
                            m3 L W/m2 uS/cm /min 1";
/// The words of names whose digits are not an amount.
const IDENTIFIERS: [&str; 15] = [
    "version", "firmware", "hardware", "software", "fw", "hw", "serial", "raw", "payload", "eui", "deveui", "id",
    "deviceid", "iccid", "imei",
];

/// The inferred meaning of a field.
#[derive(Debug, Clone)]
pub(super) struct Meaning {
    pub(super) kind: ValueKind,
    /// The end of the IRI of a shared property that the field's name suggests.
    pub(super) property: Option<&'static str>,
    pub(super) unit: Option<(String, UnitBasis)>,
    /// Whether the user has named the field as the total of a meter.
    pub(super) is_total: bool,
    /// The IRI of the property that the user has chosen for the field.
    pub(super) assigned: Option<String>,
}

/// Returns the words of a name in camel case or with separators, in lowercase and separated by spaces.
fn words(name: &str) -> String {
    let mut words = String::new();
    for (previous, character) in std::iter::once(' ').chain(name.chars()).zip(name.chars()) {
        if !character.is_alphabetic() || previous.is_lowercase() && character.is_uppercase() {
            words.push(' ');
        }
        words.extend(character.to_lowercase().filter(|it| it.is_alphabetic()));
    }
    words
}

fn kind(field: &Field) -> ValueKind {
    // Only the field's own name counts, because a parent such as `payload` also holds amounts.
    let own = field.label.iter().rfind(|name| name.contains(char::is_alphabetic) && *name != "value");
    let is_identifier = own.is_some_and(|name| words(name).split(' ').any(|word| IDENTIFIERS.contains(&word)));
    let all = |test: fn(&DocumentValue) -> bool| field.values.iter().all(test);
    if all(|value| value.as_number().is_some()) || !is_identifier && all(|value| number(value).is_some()) {
        ValueKind::Number
    } else if all(|value| matches!(value, DocumentValue::Bool(_))) {
        ValueKind::Bool
    } else if all(|value| matches!(value, DocumentValue::Bytes(_))) {
        ValueKind::Bytes
    } else {
        ValueKind::Text
    }
}

/// Returns the UCUM unit in which the chain reads a number with a stated unit unchanged.
fn resolve(stated: &StatedUnit) -> Option<String> {
    let payloads = vec![json!({"v": 7, "u": stated.text}).to_string().into_bytes()];
    let examples = Examples { format: Format::Json, payloads };
    let codes = if stated.path.is_some() { "ucum" } else { "senml" };
    let rule = json!({"value": "$.v", "unit": {"path": "$.u", "codes": codes}});
    let is_same = |unit: &&str| {
        let values = examples.values(&json!({"iri": "urn:v", "unit": unit, "exponent": -6}), &rule);
        values == Ok(vec![DocumentValue::Number(7.into())])
    };
    let mut units = COMMON_UNITS.split(' ').chain([stated.text.as_str()]).filter(|_| !stated.text.is_empty());
    units.find(is_same).map(str::to_owned)
}

/// Returns the property and the unit that a widespread firmware is known to use for a field.
fn of_firmware(field: &Field, all: &[Field]) -> Option<(&'static str, &'static str)> {
    let is_zigbee2mqtt = || all.iter().any(|other| other.name == "linkquality");
    match field.name.as_str() {
        // Tasmota
        "Total" if field.path.ends_with("ENERGY.Total") => Some(("ActiveEnergy", "kW.h")),
        // Shelly
        "total" if field.path.ends_with(".aenergy.total") => Some(("ActiveEnergy", "W.h")),
        "tC" => Some(("Temperature", "Cel")),
        "tF" => Some(("Temperature", "[degF]")),
        "energy" if is_zigbee2mqtt() => Some(("ActiveEnergy", "kW.h")),
        "battery" if is_zigbee2mqtt() => Some(("StateOfCharge", "%")),
        _ => None,
    }
}

impl Meaning {
    /// Infers the meaning of one of `all` fields. `given` is the unit that the user has specified for it.
    pub(super) fn of(field: &Field, all: &[Field], given: Option<&str>) -> Self {
        let name = plain(&field.name);
        let kind = kind(field);
        let firmware = of_firmware(field, all);
        let named = QUANTITIES.iter().find_map(|quantity| {
            quantity.names.iter().filter_map(|known| name.strip_prefix(known)).find_map(|rest| {
                let unit = quantity.endings.iter().find(|(ending, _)| *ending == rest).map(|(_, unit)| *unit);
                (rest.is_empty() || unit.is_some()).then_some((quantity, unit))
            })
        });
        let has_position = || Position::find(&Vec::from_iter(all)).is_some();
        let named = named.filter(|(quantity, _)| quantity.property != ACCURACY || has_position());
        let word = field.name.rsplit(['_', ' ', '-']).next().unwrap_or_default().to_lowercase();
        let by_word = UNIT_WORDS.split(' ').find_map(|pair| pair.strip_prefix(word.as_str())?.strip_prefix('='));
        let covers = |range: &RangeInclusive<i32>| {
            let range = Decimal::from(*range.start())..=Decimal::from(*range.end());
            field.values.iter().filter_map(number).all(|value| range.contains(&value))
        };
        let customary = named.and_then(|(quantity, _)| quantity.customary.iter().find(|(_, range)| covers(range)));
        let assumed = firmware.map(|(_, unit)| unit).or(customary.map(|(unit, _)| *unit));
        let unit = match (given, &field.unit, named.and_then(|(_, unit)| unit).or(by_word)) {
            _ if kind != ValueKind::Number => None,
            (Some(unit), ..) => Some((unit.to_owned(), UnitBasis::Given)),
            (_, Some(stated), _) => resolve(stated).map(|unit| (unit, UnitBasis::Payload)),
            (.., Some(unit)) => Some((unit.to_owned(), UnitBasis::Name)),
            (None, None, None) => assumed.map(|unit| (unit.to_owned(), UnitBasis::Assumed)),
        };
        let property = firmware.map(|(property, _)| property).or(named.map(|(quantity, _)| quantity.property));
        // A pressure outside of the range of the weather is that of a tank or a pipe.
        let property = property.filter(|_| name != "pressure" || customary.is_some());
        Self { kind, property, unit, is_total: false, assigned: None }
    }
}
