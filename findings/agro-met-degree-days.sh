#!/usr/bin/env bash
# agro-met-equations-dynalogic 2.0.3, PyPI.
# Standard:  Weather and air quality
# Guess:     Maize grows above 10 °C, so a day between 20 and 30 °C yields 15 degree days (the mean minus 10). Passing the daily extremes can only improve the accuracy.
# Behavior:  The result is 15 without the extremes. With them, the 10 degrees are added instead, which gives 35 and halves the calculated ripening time.
# Output:    15 35.0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check agro-met-equations-dynalogic==2.0.3
seen=$("$folder/bin/python" - <<'END'
from contextlib import redirect_stdout
from AgroMetEquations import get_degree_day
with redirect_stdout(None):
    simple = get_degree_day(25, 10)
    exact = get_degree_day(25, 10, temperature_min=20, temperature_max=30, temperature_basal_superior=35)
print(simple, exact)
END
)
echo "$seen"
[ "$seen" = '15 35.0' ]
