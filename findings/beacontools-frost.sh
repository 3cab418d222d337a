#!/usr/bin/env bash
# beacontools 2.1.0, PyPI.
# Standard:  Bluetooth Low Energy
# Guess:     An Eddystone beacon's temperature is a signed 8.8 fixed-point number, so 1580 is 21.5 °C and ff80 is -0.5 °C.
# Behavior:  The value is read as unsigned, so -0.5 °C becomes 255.5 °C.
# Output:    21.5 255.5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check beacontools==2.1.0
seen=$("$folder/bin/python" - <<'END'
from beacontools import parse_packet
advertisement = "020106" + "0303aafe" + "1116aafe" + "2000" + "0bb8" + "{}" + "00000064" + "00000064"
print(*(parse_packet(bytes.fromhex(advertisement.format(sent))).temperature for sent in ("1580", "ff80")))
END
)
echo "$seen"
[ "$seen" = '21.5 255.5' ]
