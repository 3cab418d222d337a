#!/usr/bin/env bash
# epcis-event-hash-generator 1.9.3, PyPI.
# Standard:  GS1 and EPCIS
# Guess:     An EPCIS event has the same hash in XML and in JSON, as is the case for a sensor's strings and numbers.
# Behavior:  An event with a Boolean sensor value has two hashes, because JSON's true is hashed in Python's spelling, True.
# Output:    text same, number same, yes or no other
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check epcis-event-hash-generator==1.9.3
seen=$("$folder/bin/python" - <<'END'
from epcis_event_hash_generator import json_to_py, xml_to_py
from epcis_event_hash_generator.hash_generator import epcis_hashes_from_events
time, offset, context = "2026-07-04T12:30:00Z", "+02:00", "https://ref.gs1.org/standards/epcis/2.0.0/epcis-context.jsonld"
def compare(name, value, text):
    xml = f"""<epcis:EPCISDocument xmlns:epcis="urn:epcglobal:epcis:xsd:2" schemaVersion="2.0" creationDate="{time}">
      <EPCISBody><EventList><ObjectEvent>
        <eventTime>{time}</eventTime><eventTimeZoneOffset>{offset}</eventTimeZoneOffset><action>OBSERVE</action>
        <sensorElementList><sensorElement><sensorReport {name}="{text}"/></sensorElement></sensorElementList>
      </ObjectEvent></EventList></EPCISBody></epcis:EPCISDocument>"""
    event = {"type": "ObjectEvent", "eventTime": time, "eventTimeZoneOffset": offset, "action": "OBSERVE"}
    event["sensorElementList"] = [{"sensorReport": [{name: value}]}]
    json = {"@context": [context], "type": "EPCISDocument", "schemaVersion": "2.0", "creationDate": time, "epcisBody": {"eventList": [event]}}
    one = epcis_hashes_from_events(xml_to_py.event_list_from_epcis_document_str(xml))
    other = epcis_hashes_from_events(json_to_py.event_list_from_epcis_document_json(json))
    return "same" if one == other else "other"
print(f'text {compare("stringValue", "open", "open")}, number {compare("value", 26.5, "26.5")}, yes or no {compare("booleanValue", True, "true")}')
END
)
echo "$seen"
[ "$seen" = 'text same, number same, yes or no other' ]
