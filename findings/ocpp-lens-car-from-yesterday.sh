#!/usr/bin/env bash
# ocpp-lens 0.2.0, PyPI.
# Standard:  OCPP and IEEE 2030.5
# Guess:     If a charging station's log starts at midnight while a car is charging, the energy of that session is unknown, because its first meter reading is in the previous day's log.
# Behavior:  The first reading is assumed to be 0, so the session gets the meter's lifetime total, 5011 kWh instead of 11. The daily total has the same error.
# Output:    whole log 11.0 kWh, from midnight 5011.0 kWh
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check ocpp-lens==0.2.0
seen=$("$folder/bin/python" - <<'END'
from ocpp_lens import OCPPAnalyzer, OCPPLogParser
log = """[2,"1","StartTransaction",{"connectorId":1,"idTag":"A","meterStart":5000000,"timestamp":"2026-07-03T23:00:00Z"}]
[3,"1",{"transactionId":7,"idTagInfo":{"status":"Accepted"}}]
[2,"2","StopTransaction",{"transactionId":7,"meterStop":5011000,"timestamp":"2026-07-04T01:00:00Z"}]"""
def count(lines):
    return OCPPAnalyzer().analyze(OCPPLogParser().parse_string(lines)).total_energy_kwh
print(f"whole log {count(log)} kWh, from midnight {count(log.splitlines()[2])} kWh")
END
)
echo "$seen"
[ "$seen" = 'whole log 11.0 kWh, from midnight 5011.0 kWh' ]
