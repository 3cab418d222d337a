#!/usr/bin/env bash
# pymbusparser 0.5.3 and pymeterbus 0.8.5, PyPI.
# Standard:  M-Bus
# Guess:     The unit kWh (VIF 06) of an M-Bus record applies to both integers and floats, so 12 and 12.5 kWh are 12000 and 12500 Wh.
# Behavior:  pymbusparser does not scale the float and reports 12.5 Wh. pymeterbus reports 12500 Wh.
# Output:    pymbusparser 12000 12.5, pymeterbus 12000 12500
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pymbusparser==0.5.3 pymeterbus==0.8.5
seen=$("$folder/bin/python" - <<'END'
import json, meterbus, pymbusparser
header, records = "08 01 72 78 56 34 12 24 23 28 07 55 00 00 00", "04 06 0C 00 00 00 05 06 00 00 48 41"
body = bytes.fromhex(header + records)
frame = bytes([0x68, len(body), len(body), 0x68]) + body + bytes([sum(body) % 256, 0x16])
one = [record["value"]["value"] for record in pymbusparser.parse(frame.hex(" "))["records"]]
other = [record["value"] for record in json.loads(meterbus.load(frame).to_JSON())["body"]["records"]]
print("pymbusparser {} {}, pymeterbus {} {}".format(*one, *other))
END
)
echo "$seen"
[ "$seen" = 'pymbusparser 12000 12.5, pymeterbus 12000 12500' ]
