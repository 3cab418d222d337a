#!/usr/bin/env bash
# pymeterbus 0.8.5, PyPI.
# Standard:  M-Bus
# Guess:     A six-byte M-Bus timestamp (type I) is a four-byte timestamp (type F) preceded by seconds. The example is 4 July 2016, 12:30:15.
# Behavior:  The six bytes are parsed in the four-byte format. Seconds become minutes, minutes become hours, and the hour becomes the day.
# Output:    2016-07-04T12:30 2000-04-12T30:15
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pymeterbus==0.8.5
seen=$("$folder/bin/python" - <<'END'
import json, meterbus
header, records = "08 01 72 78 56 34 12 24 23 28 07 55 00 00 00", "04 6D 1E 0C 04 27 06 6D 0F 1E 0C 04 27 00"
body = bytes.fromhex(header + records)
frame = bytes([0x68, len(body), len(body), 0x68]) + body + bytes([sum(body) % 256, 0x16])
print(*(record["value"] for record in json.loads(meterbus.load(frame).to_JSON())["body"]["records"]))
END
)
echo "$seen"
[ "$seen" = '2016-07-04T12:30 2000-04-12T30:15' ]
