#!/usr/bin/env bash
# gddpy 1.0.3, PyPI.
# Standard:  Weather and air quality
# Guess:     Baskerville-Emin growing degree days follow the daily mean if even the night is above the crop's base of 10 °C. A day of 12 to 25 °C yields 8.5.
# Behavior:  Days with a cold night are computed. A warm night raises a TypeError, because Python's built-in min and max are used in place of the temperatures.
# Output:    5 to 25 6.1, 12 to 25 TypeError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check gddpy==1.0.3
seen=$("$folder/bin/python" - <<'END'
from gddPy import GDD
def grow(night, day):
    try:
        return f'{night} to {day} {GDD({"min_temp": night, "max_temp": day, "threshold_low": 10}).calcBaskervilleEmin():.1f}'
    except TypeError as error:
        return f"{night} to {day} {type(error).__name__}"
print(grow(5, 25), grow(12, 25), sep=", ")
END
)
echo "$seen"
[ "$seen" = '5 to 25 6.1, 12 to 25 TypeError' ]
