#!/usr/bin/env bash
# adsb 0.0.1, PyPI.
# Standard:  ADS-B, ARINC 429 and ASTERIX
# Guess:     An SBS-1 line (port 30003) for a landed aircraft ends in 1. This flag survives parsing and serializing, as the emergency flag does.
# Behavior:  Of the four flags, this one is parsed as a number, but only True is written as 1. The aircraft is reported as airborne.
# Output:    read True 1, written 1 0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check --no-deps adsb==0.0.1
seen=$("$folder/bin/python" - <<'END'
from adsb.sbs.message import fromString, toString
time = "2026/12/04,12:30:15.000"
message = fromString(f"MSG,3,1,1,4CA2D6,1,{time},{time},,0,,,53.42139,-6.27011,,,0,1,0,1")
emergency, _, ground = toString(message).decode().strip().split(",")[-3:]
print(f"read {message.emergency} {message.is_on_ground}, written {emergency} {ground}")
END
)
echo "$seen"
[ "$seen" = 'read True 1, written 1 0' ]
