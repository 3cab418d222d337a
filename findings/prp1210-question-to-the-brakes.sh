#!/usr/bin/env bash
# prp1210 0.1.0, PyPI.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     A diagnostic tool (address f9) that requests the faults of a truck's brakes (0b) sends the CAN identifier 18ea0bf9, with the destination in the third byte (SAE J1939-21, PDU1).
# Behavior:  set_destination has no effect. The identifier is 18ea00f9, so the request goes to the engine (00).
# Output:    18ea00f9, to 0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check prp1210==0.1.0
seen=$("$folder/bin/python" - <<'END'
from prp1210.j1939.message import J1939MessageBuilder
question = J1939MessageBuilder(0xEA00, 0xF9).set_destination(0x0B).set_data(bytes.fromhex("cafe00"))
sent = question.build()
print(f"{sent.can_id:08x}, to {sent.destination_address}")
END
)
echo "$seen"
[ "$seen" = '18ea00f9, to 0' ]
