#!/usr/bin/env bash
# thermocouples 2.1.2, PyPI.
# Standard:  Units (UCUM and others)
# Guess:     For a type J thermocouple, 45.494 mV is 800 °C and 39.132 mV is 700 °C, according to both the NIST tables and the library's temp_to_volt.
# Behavior:  Above 760 °C, the result falls as the temperature rises. A furnace at 800 °C reads as about -123 °C.
# Output:    39.132 mV 700.0 °C, 45.494 mV -123.5 °C
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check thermocouples==2.1.2
seen=$("$folder/bin/python" - <<'END'
from thermocouples import get_thermocouple
wire = get_thermocouple("J")
print(", ".join(f"{mv} mV {wire.volt_to_temp(mv / 1000):.1f} °C" for mv in (39.132, 45.494)))
END
)
echo "$seen"
[ "$seen" = '39.132 mV 700.0 °C, 45.494 mV -123.5 °C' ]
