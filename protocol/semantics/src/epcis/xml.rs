//! Converts EPCIS 1.x and 2.0 XML events to their JSON-LD equivalent.
//!
//! Members from later versions of the standard are wrapped in `extension` elements, which may be nested. These wrappers
//! are flattened.
use crate::{json::DocumentValue, number::Decimal, xml::Element};
use std::collections::BTreeMap;

/// The elements that may contain events.
const CONTAINERS: [&str; 7] =
    ["Body", "EPCISBody", "QueryResults", "resultsBody", "EventList", "extension", "EPCISQueryDocument"];
/// The wrapper elements for members from later versions.
const EXTENSIONS: [&str; 2] = ["extension", "baseExtension"];
/// The numeric attributes of a sensor report.
const NUMBERS: [&str; 7] = ["value", "minValue", "maxValue", "meanValue", "sDev", "percRank", "percValue"];

/// Returns the events of a document, a query result or a standalone event.
pub(super) fn events(root: &Element) -> Vec<DocumentValue> {
    if root.name.ends_with("Event") {
        return vec![event(root)];
    }
    let inside =
        root.children.iter().filter(|child| child.name.ends_with("Event") || CONTAINERS.contains(&child.name.as_str()));
    inside.flat_map(events).collect()
}

fn event(element: &Element) -> DocumentValue {
    let mut members = BTreeMap::from([("type".to_owned(), text(&element.name))]);
    collect(element, &mut members);
    DocumentValue::Object(members)
}

fn collect(element: &Element, members: &mut BTreeMap<String, DocumentValue>) {
    for child in &element.children {
        let each =
            |convert: fn(&Element) -> DocumentValue| DocumentValue::Array(child.children.iter().map(convert).collect());
        let value = match child.name.as_str() {
            name if EXTENSIONS.contains(&name) => {
                collect(child, members);
                continue;
            }
            "epcList" | "childEPCs" | "inputEPCList" | "outputEPCList" => each(|epc| text(&epc.text)),
            "quantityList" | "childQuantityList" | "inputQuantityList" | "outputQuantityList" => each(quantity),
            "bizTransactionList" | "sourceList" | "destinationList" => each(typed),
            "sensorElementList" => each(sensor),
            "readPoint" | "bizLocation" | "errorDeclaration" => object(child),
            "persistentDisposition" => {
                let terms_named = |name: &str| {
                    let terms = child.children.iter().filter(|term| term.name == name).map(|term| text(&term.text));
                    (name.to_owned(), DocumentValue::Array(terms.collect()))
                };
                DocumentValue::Object(BTreeMap::from([terms_named("set"), terms_named("unset")]))
            }
            _ => text(&child.text),
        };
        members.insert(child.name.clone(), value);
    }
}

fn text(text: &str) -> DocumentValue {
    DocumentValue::Text(text.to_owned())
}

/// Parses a number. Invalid input remains a string and is rejected later if a number is required.
fn number(digits: &str) -> DocumentValue {
    Decimal::parse(digits).map_or_else(|_| text(digits), DocumentValue::Number)
}

/// Converts an element's children to the members of an object.
fn object(element: &Element) -> DocumentValue {
    DocumentValue::Object(element.children.iter().map(|child| (child.name.clone(), text(&child.text))).collect())
}

fn quantity(element: &Element) -> DocumentValue {
    let value = |child: &Element| if child.name == "quantity" { number(&child.text) } else { text(&child.text) };
    DocumentValue::Object(element.children.iter().map(|child| (child.name.clone(), value(child))).collect())
}

/// Converts `<source type="...">...</source>` to `{"type": ..., "source": ...}`.
fn typed(element: &Element) -> DocumentValue {
    let kind = element.attribute("type").map(|kind| ("type".to_owned(), text(kind)));
    DocumentValue::Object(kind.into_iter().chain([(element.name.clone(), text(&element.text))]).collect())
}

fn sensor(element: &Element) -> DocumentValue {
    let reports = element.children.iter().filter(|child| child.name == "sensorReport").map(attributes);
    let mut members = BTreeMap::from([("sensorReport".to_owned(), DocumentValue::Array(reports.collect()))]);
    members.extend(element.child("sensorMetadata").map(|found| ("sensorMetadata".to_owned(), attributes(found))));
    DocumentValue::Object(members)
}

fn attributes(element: &Element) -> DocumentValue {
    let value = |(name, value): &(String, String)| {
        let value = match (name.as_str(), value.as_str()) {
            ("booleanValue", "true" | "1") => DocumentValue::Bool(true),
            ("booleanValue", "false" | "0") => DocumentValue::Bool(false),
            (name, digits) if NUMBERS.contains(&name) => number(digits),
            (_, other) => text(other),
        };
        (name.clone(), value)
    };
    DocumentValue::Object(element.attributes.iter().map(value).collect())
}

#[cfg(test)]
mod tests {
    use crate::epcis::parse;

    /// The XML follows the binding of EPCIS 1.2, section 9.6.
    #[test]
    fn xml_and_json_events_are_equivalent() {
        let xml = r#"<?xml version="1.0" encoding="UTF-8"?>
            <epcis:EPCISDocument xmlns:epcis="urn:epcglobal:epcis:xsd:1" schemaVersion="1.2" creationDate="2026-12-01T12:00:00Z">
            <EPCISBody><EventList><ObjectEvent>
              <eventTime>2026-12-01T12:30:00Z</eventTime><eventTimeZoneOffset>+01:00</eventTimeZoneOffset>
              <baseExtension><eventID>urn:uuid:1</eventID></baseExtension>
              <epcList><epc>urn:epc:id:sgtin:9506000.013435.123</epc></epcList><action>OBSERVE</action>
              <bizStep>urn:epcglobal:cbv:bizstep:shipping</bizStep>
              <persistentDisposition><set>in_transit</set><unset>active</unset></persistentDisposition>
              <readPoint><id>urn:epc:id:sgln:9521321.00001.0</id></readPoint>
              <bizTransactionList><bizTransaction type="urn:epcglobal:cbv:btt:po">urn:po:1</bizTransaction></bizTransactionList>
              <extension>
                <quantityList><quantityElement><epcClass>urn:epc:class:lgtin:9506000.013435.L7</epcClass><quantity>2.5</quantity><uom>KGM</uom></quantityElement></quantityList>
                <sourceList><source type="urn:epcglobal:cbv:sdt:owning_party">urn:party:1</source></sourceList>
                <extension><sensorElementList><sensorElement><sensorMetadata time="2026-12-01T12:29:00Z"/>
                  <sensorReport type="gs1:Temperature" value="4.5" uom="CEL"/></sensorElement></sensorElementList></extension>
              </extension>
            </ObjectEvent></EventList></EPCISBody></epcis:EPCISDocument>"#;
        let json = r#"{"type":"ObjectEvent","eventTime":"2026-12-01T12:30:00Z","eventTimeZoneOffset":"+01:00","eventID":"urn:uuid:1",
            "epcList":["urn:epc:id:sgtin:9506000.013435.123"],"action":"OBSERVE","bizStep":"shipping","readPoint":{"id":"urn:epc:id:sgln:9521321.00001.0"},
            "bizTransactionList":[{"type":"po","bizTransaction":"urn:po:1"}],
            "persistentDisposition":{"set":["in_transit"],"unset":["active"]},
            "quantityList":[{"epcClass":"urn:epc:class:lgtin:9506000.013435.L7","quantity":2.5,"uom":"KGM"}],
            "sourceList":[{"type":"owning_party","source":"urn:party:1"}],
            "sensorElementList":[{"sensorMetadata":{"time":"2026-12-01T12:29:00Z"},"sensorReport":[{"type":"gs1:Temperature","value":4.5,"uom":"CEL"}]}]}"#;
        assert_eq!(parse(xml.as_bytes()), parse(json.as_bytes()));
        assert_eq!(parse(format!("\u{feff}{xml}").as_bytes()), parse(json.as_bytes()));
        assert_eq!(parse(xml.as_bytes()).map(|events| events.len()), Ok(1));
    }

    #[test]
    fn finds_events_inside_extensions() {
        let event = "<eventTime>2026-12-01T12:30:00Z</eventTime><eventTimeZoneOffset>+00:00</eventTimeZoneOffset>";
        let document = format!(
            "<d:EPCISDocument xmlns:d='urn:epcglobal:epcis:xsd:1' schemaVersion='1.2'><EPCISBody><EventList><extension><TransformationEvent>{event}\
             <inputEPCList><epc>urn:a</epc></inputEPCList><outputEPCList><epc>urn:b</epc></outputEPCList></TransformationEvent></extension>\
             <ObjectEvent>{event}<epcList/><action>ADD</action></ObjectEvent></EventList></EPCISBody></d:EPCISDocument>"
        );
        let events = parse(document.as_bytes()).unwrap();
        assert_eq!(events.iter().map(|event| event.what().len()).collect::<Vec<_>>(), [2, 0]);
        assert!(parse(b"<ObjectEvent><action>ADD</action></ObjectEvent>").is_err());
        assert!(parse(b"<html/>").is_err());
    }
}
