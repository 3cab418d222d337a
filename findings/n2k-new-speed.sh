#!/usr/bin/env bash
# n2k 0.5.0, PyPI.
# Standard:  AIS and NMEA
# Guess:     A two-byte number in an NMEA 2000 message can be changed from 1000 (e803) to 2000 (d007).
# Behavior:  The call returns True but replaces only the first byte. The result is d003, which is 976.
# Output:    e803 1000, True, d003 976
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check n2k==0.5.0
seen=$("$folder/bin/python" - <<'END'
from n2k.message import Message
from n2k.utils import IntRef
message = Message(pgn=127488)
def read():
    return f"{message.data.hex()} {message.get_2_byte_uint(IntRef(0))}"
message.add_2_byte_uint(1000)
print(read(), message.set_2_byte_uint(2000, IntRef(0)), read(), sep=", ")
END
)
echo "$seen"
[ "$seen" = 'e803 1000, True, d003 976' ]
