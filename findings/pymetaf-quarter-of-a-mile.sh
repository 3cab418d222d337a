#!/usr/bin/env bash
# pymetaf 1.1.1, PyPI.
# Standard:  Weather and air quality
# Guess:     An airport in thick fog that reports 1/4SM has a visibility of a quarter mile, or 402 m (Federal Meteorological Handbook 1, chapter 12).
# Behavior:  Only the number directly before SM is parsed, which gives 4 miles. Thicker fog yields a greater visibility.
# Output:    2SM 3218 m, 1/2SM 3218 m, 1/4SM 6437 m
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pymetaf==1.1.1
seen=$("$folder/bin/python" - <<'END'
from pymetaf import parse_text
def see(miles):
    return parse_text(f"METAR KJFK 201251Z 18008KT {miles} FG OVC002 04/04 A2992", 2026, 12)["visibility"]
print(", ".join(f"{miles} {see(miles)} m" for miles in ("2SM", "1/2SM", "1/4SM")))
END
)
echo "$seen"
[ "$seen" = '2SM 3218 m, 1/2SM 3218 m, 1/4SM 6437 m' ]
