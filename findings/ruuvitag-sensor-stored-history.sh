#!/usr/bin/env bash
# ruuvitag-sensor 4.1.0, PyPI.
# Standard:  Bluetooth Low Energy
# Guess:     An entry of a RuuviTag's log holds a value of four bytes, so a freezer's log returns -18.5 °C and 101325 Pa.
# Behavior:  Only the last two bytes are read, without a sign. The temperature becomes 636.86, and the pressure 35789.
# Output:    5.0 636.86 35789.0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check ruuvitag-sensor==4.1.0
seen=$("$folder/bin/python" - <<'END'
import struct
from ruuvitag_sensor.decoders.history_decoder import HistoryDecoder
read = lambda name, source, value: HistoryDecoder().decode_data(bytearray(struct.pack(">BBBIi", 0x3A, source, 0x10, 1796122800, value)))[name]
print(read("temperature", 0x30, 500), read("temperature", 0x30, -1850), read("pressure", 0x32, 101325))
END
)
echo "$seen"
[ "$seen" = '5.0 636.86 35789.0' ]
