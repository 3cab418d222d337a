#!/usr/bin/env bash
# iec60870-parser 0.1.1, PyPI.
# Standard:  IEC 60870, IEC 61850 and DNP3
# Guess:     A substation numbers the frames that it sends 0, 1, 2 and also includes its count of received frames (IEC 60870-5-104, 5.1). A grid operator that only listens gets three readings with a receive count of 0.
# Behavior:  T104Session mistakes the receive count for the send count, so only the first reading is considered valid.
# Output:    0 VALID, 1 CORRUPTED, 2 CORRUPTED
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check iec60870-parser==0.1.1
seen=$("$folder/bin/python" - <<'END'
from iec60870 import T104Session
session = T104Session()
point = bytes.fromhex("01010300010001000001")  # Single point 1 is on.
for sent in range(3):
    frame = bytes([0x68, 4 + len(point), sent << 1, 0, 0, 0]) + point
    result = session.parse(frame)
    print(sent, result.status.value, end=", " if sent < 2 else "\n")
END
)
echo "$seen"
[ "$seen" = '0 VALID, 1 CORRUPTED, 2 CORRUPTED' ]
