#!/usr/bin/env bash
# aqicalc 0.0.8.1, PyPI.
# Standard:  Weather and air quality
# Guess:     India's air quality index is 400 for 34 mg/m³ of carbon monoxide, and above 400 (severe) for 35. In the CPCB table, severe starts at 34.
# Behavior:  In the severe range, the concentration is returned as the index. The result is 35, which means good.
# Output:    34 mg/m³ 400, 35 mg/m³ 35
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check aqicalc==0.0.8.1
seen=$("$folder/bin/python" - <<'END'
from aqicalc import ALGO_CPCB, POLLUTANT_CO_8H, to_aqi
print(", ".join(f"{air} mg/m³ {to_aqi([(POLLUTANT_CO_8H, air)], ALGO_CPCB)}" for air in ("34", "35")))
END
)
echo "$seen"
[ "$seen" = '34 mg/m³ 400, 35 mg/m³ 35' ]
