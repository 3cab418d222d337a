#!/usr/bin/env bash
# nfm-dnp3 1.0.1, PyPI.
# Standard:  IEC 60870, IEC 61850 and DNP3
# Guess:     The highest bit of an event's flags is the switch state, so 01 is open and 81 is closed (IEEE 1815, group 2, variation 1). The lowest bit means that the device is online.
# Behavior:  The lowest bit is read as the state, so every switch of an online device appears closed. Events with a time (variation 2) have the correct state.
# Output:    without time True True, with time False True
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check nfm-dnp3==1.0.1
seen=$("$folder/bin/python" - <<'END'
from dnp3py.objects.binary import BinaryInput
for name, variation, time in (("without time", 1, b""), ("with time", 2, bytes(6))):
    states = [BinaryInput.from_bytes(bytes([flags]) + time, 0, variation).value for flags in (0x01, 0x81)]
    print(name, *states, end=", " if variation == 1 else "\n")
END
)
echo "$seen"
[ "$seen" = 'without time True True, with time False True' ]
