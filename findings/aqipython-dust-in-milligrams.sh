#!/usr/bin/env bash
# AQIPython 1.0.1, PyPI.
# Standard:  Weather and air quality
# Guess:     Fine dust at 90 µg/m³ and at 0.09 mg/m³ is the same concentration, with an Indian air quality index of 200.
# Behavior:  Values in mg/m³ are treated as ppm, or as µg/m³ for dust. The same concentration gets the index 0.15.
# Output:    90 ug/m3 200.0, 0.09 mg/m3 0.15
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check AQIPython==1.0.1
seen=$("$folder/bin/python" - <<'END'
from AQIPython import calculate_aqi
print(", ".join(f"{dust} {unit} {calculate_aqi('IN', 'PM25', dust, unit)}" for dust, unit in ((90, "ug/m3"), (0.09, "mg/m3"))))
END
)
echo "$seen"
[ "$seen" = '90 ug/m3 200.0, 0.09 mg/m3 0.15' ]
