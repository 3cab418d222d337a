#!/usr/bin/env bash
# maritime-frame 0.1.0, PyPI.
# Standard:  AIS and NMEA
# Guess:     A ship's compass sends its heading ten times per second, each in a single CAN frame (NMEA 2000, PGN 127250), so fourteen frames are fourteen messages.
# Behavior:  Every frame is treated as part of a longer message, and the heading is read as its length. Fourteen frames become one message of 92 bytes.
# Output:    13 PARTIAL_STREAM, 1 VALID_FRAME, 92 bytes
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check maritime-frame==0.1.0
seen=$("$folder/bin/python" - <<'END'
from collections import Counter
from maritime_frame import StreamParser
parser, compass = StreamParser(), 0x09F11201
east = "5c3d" + "ff7f" + "ff7f" + "fd"
events = [parser.feed_can(compass, bytes([number]) + bytes.fromhex(east), number / 10) for number in range(14)]
counts = Counter(event.status.value for event in events)
print(", ".join(f"{count} {status}" for status, count in counts.items()) + f", {len(events[-1].message.payload)} bytes")
END
)
echo "$seen"
[ "$seen" = '13 PARTIAL_STREAM, 1 VALID_FRAME, 92 bytes' ]
