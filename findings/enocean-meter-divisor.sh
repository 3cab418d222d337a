#!/usr/bin/env bash
# enocean 0.60.1, PyPI.
# Standard:  EnOcean
# Guess:     "value" is the reading in its unit, as it is for a temperature. A meter (A5-12-01) that sends 3000 with the divisor 1000 reads 3 kWh.
# Behavior:  The divisor is a separate field that the caller must apply. The value is 3000.0 for any divisor.
# Output:    3000.0 x/1, 3000.0 x/1000
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check enocean==0.60.1 beautifulsoup4==4.14.3
seen=$("$folder/bin/python" -W ignore - <<'END'
from enocean.protocol.constants import PACKET
from enocean.protocol.packet import RadioPacket
def read(last):
    packet = RadioPacket(PACKET.RADIO_ERP1, [0xA5, 0x00, 0x0B, 0xB8, last, 1, 2, 3, 4, 0], [3, 255, 255, 255, 255, 45, 0])
    packet.parse_eep(0x12, 0x01)
    return f'{packet.parsed["MR"]["value"]} {packet.parsed["DIV"]["value"]}'
print(", ".join(read(last) for last in (0x08, 0x0B)))
END
)
echo "$seen"
[ "$seen" = '3000.0 x/1, 3000.0 x/1000' ]
