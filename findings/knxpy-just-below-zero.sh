#!/usr/bin/env bash
# knxpy 0.2.7, PyPI.
# Standard:  KNX and BACnet
# Guess:     A temperature of -0.004 degrees is encoded as 0, the nearest hundredth that KNX DPT 9 can represent.
# Behavior:  The digits are truncated, but the sign is kept. The result, 8000, is the lowest number, -20.48.
# Output:    0.004 0.0, -0.004 -20.48, -0.5 -0.5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check knxpy==0.2.7
seen=$("$folder/bin/python" - <<'END'
from knxpy.dpts import dpt9
print(*[f"{value} {dpt9.decode(bytes(dpt9.encode(value)[1:]))}" for value in (0.004, -0.004, -0.5)], sep=", ")
END
)
echo "$seen"
[ "$seen" = '0.004 0.0, -0.004 -20.48, -0.5 -0.5' ]
