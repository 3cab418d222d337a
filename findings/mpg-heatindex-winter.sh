#!/usr/bin/env bash
# mpg-heatindex 0.2.3, PyPI.
# Standard:  Weather and air quality
# Guess:     The heat index is the perceived temperature of hot, humid air. For a freezing day, the result is close to the actual temperature, or there is no result.
# Behavior:  The Rothfusz formula for 27 °C and above is always used, although the US weather service uses another formula below that. The index rises as the temperature falls.
# Output:    32 °C feels like 34, 10 °C feels like 37, 0 °C feels like 67
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check mpg-heatindex==0.2.3
seen=$("$folder/bin/python" - <<'END'
from heat_package.index import headIndexEquation
print(", ".join(f"{day} \u00b0C feels like {headIndexEquation(day, 50):.0f}" for day in [32, 10, 0]))
END
)
echo "$seen"
[ "$seen" = '32 °C feels like 34, 10 °C feels like 37, 0 °C feels like 67' ]
