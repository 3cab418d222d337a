#!/usr/bin/env bash
# aviconv-met 0.4.0, PyPI.
# Standard:  Weather and air quality
# Guess:     An airport forecast (TAF) of 10 knots, rising to 45 from 18:00, lists the gale as a change, whether it is sudden (FM041800) or gradual (BECMG 0418/0420).
# Behavior:  A sudden change is skipped, so the forecast is 10 knots for the whole day.
# Output:    BECMG 0418/0420: 10 45, FM041800: 10
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check aviconv-met==0.4.0
seen=$("$folder/bin/python" - <<'END'
from aviconv_met import parse_taf
def read(change):
    forecast = parse_taf(f"TAF EDDF 041100Z 0412/0518 24010KT 9999 SCT030 {change} 27045KT 4000 RA OVC010")
    return f"{change}: " + " ".join(str(part.wind.speed) for part in [forecast, *forecast.change_groups])
print(", ".join(map(read, ["BECMG 0418/0420", "FM041800"])))
END
)
echo "$seen"
[ "$seen" = 'BECMG 0418/0420: 10 45, FM041800: 10' ]
