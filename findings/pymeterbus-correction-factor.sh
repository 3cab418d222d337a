#!/usr/bin/env bash
# pymeterbus 0.8.5, PyPI.
# Standard:  M-Bus
# Guess:     The extension codes 7D and 74 multiply a value by 1,000 and by 0.01, so two volumes of 5 m3 become 5000 and 0.05.
# Behavior:  The correction factors are not applied. Both records are 5 m3, and only a separate field says UNKNOWN_ENHANCEMENT.
# Output:    5 5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pymeterbus==0.8.5
seen=$("$folder/bin/python" - <<'END'
import json, meterbus
header, records = "08 01 72 78 56 34 12 24 23 28 07 55 00 00 00", "04 96 7D 05 00 00 00 04 96 74 05 00 00 00"
body = bytes.fromhex(header + records)
frame = bytes([0x68, len(body), len(body), 0x68]) + body + bytes([sum(body) % 256, 0x16])
print(*(record["value"] for record in json.loads(meterbus.load(frame).to_JSON())["body"]["records"]))
END
)
echo "$seen"
[ "$seen" = '5 5' ]
