#!/usr/bin/env bash
# python-zwave 0.2.1, PyPI.
# Standard:  Zigbee and Z-Wave
# Guess:     A Z-Wave sensor for temperature (type 1) and dew point (type 11) reports the bit mask 01 04. The first byte covers types 1 to 8, and the second covers 9 to 16 (Multilevel Sensor Supported Sensor Report).
# Behavior:  The two bytes are read in the wrong order, which gives luminance and barometric pressure. A single byte is read correctly.
# Output:    11: TEMPERATURE HUMIDITY, 0104: LUMINANCE BAROMETRIC_PRESSURE
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check python-zwave==0.2.1
seen=$("$folder/bin/python" - <<'END'
from pyzwave.commandclass import SensorMultilevel
from pyzwave.message import Message
def read(mask):
    report = Message.decode(bytes.fromhex("3102" + mask))
    return f"{mask}: {' '.join(kind.name for kind in sorted(report.bitMask))}"
print(read("11"), read("0104"), sep=", ")
END
)
echo "$seen"
[ "$seen" = '11: TEMPERATURE HUMIDITY, 0104: LUMINANCE BAROMETRIC_PRESSURE' ]
