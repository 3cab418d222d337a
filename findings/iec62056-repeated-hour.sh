#!/usr/bin/env bash
# iec62056 0.5.1, PyPI.
# Standard:  DLMS, IEC 62056 and SML
# Guess:     When daylight saving time ends, a Dutch meter shows 02:30 twice, an hour apart, as 251026023000S and then 251026023000W (DSMR P1, timestamps).
# Behavior:  The letter is ignored, and both times get the computer's current offset. They become the same instant.
# Output:    0:00:00
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check iec62056==0.5.1
seen=$("$folder/bin/python" - <<'END'
from iec62056.parser import Parser
def read(time):
    telegram = f"/ABC5meter\r\n\r\n0-0:1.0.0({time})\r\n1-0:1.8.1(000156.167*kWh)\r\n!1234\r\n"
    return Parser().parse(telegram)["timestamp"].value
print(read("251026023000W") - read("251026023000S"))
END
)
echo "$seen"
[ "$seen" = '0:00:00' ]
