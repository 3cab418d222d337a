#!/usr/bin/env bash
# ucumvert 0.3.2, PyPI.
# Standard:  Units (UCUM and others)
# Guess:     The UCUM symbol ' is a minute of arc, a sixtieth of a degree.
# Behavior:  It is treated as a minute of time. An angle of 30' becomes half an hour and cannot be converted to degrees.
# Output:    0.5 hour
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check ucumvert==0.3.2 pint==0.25.3 lark==1.3.1
seen=$("$folder/bin/python" - <<'END'
from ucumvert import PintUcumRegistry
print((30 * PintUcumRegistry().from_ucum("'")).to("hour"))
END
)
echo "$seen"
[ "$seen" = '0.5 hour' ]
