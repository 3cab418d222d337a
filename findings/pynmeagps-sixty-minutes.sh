#!/usr/bin/env bash
# pynmeagps 1.1.8, PyPI.
# Standard:  AIS and NMEA
# Guess:     With minutes rounded to five decimal places, 59.99999999 degrees north is 6000.00000, because NMEA 0183 minutes are below 60.
# Behavior:  The minutes are rounded without a carry, which gives 59 degrees and 60 minutes.
# Output:    5960.00000 N 01230.00000 E
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pynmeagps==1.1.8
seen=$("$folder/bin/python" - <<'END'
from pynmeagps import GET, NMEAMessage
buoy = NMEAMessage("GP", "GLL", GET, lat=59.99999999, lon=12.5, status="A", posMode="A")
print(*buoy.serialize().decode().split(",")[1:5])
END
)
echo "$seen"
[ "$seen" = '5960.00000 N 01230.00000 E' ]
