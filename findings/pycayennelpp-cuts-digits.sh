#!/usr/bin/env bash
# pycayennelpp 2.4.0, PyPI.
# Standard:  LoRaWAN and Cayenne LPP
# Guess:     Temperatures are rounded to the tenths that Cayenne LPP uses, so 21.59 becomes 21.6 and -4.19 becomes -4.2.
# Behavior:  They are truncated toward zero, to 21.5 and -4.1.
# Output:    215 -41
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pycayennelpp==2.4.0
seen=$("$folder/bin/python" - <<'END'
from cayennelpp import LppFrame
frame = LppFrame()
frame.add_temperature(1, 21.59)
frame.add_temperature(2, -4.19)
print(*(int.from_bytes(bytes(frame)[at:at + 2], "big", signed=True) for at in (2, 6)))
END
)
echo "$seen"
[ "$seen" = '215 -41' ]
