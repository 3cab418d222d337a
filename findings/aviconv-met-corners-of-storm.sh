#!/usr/bin/env bash
# aviconv-met 0.4.0, PyPI.
# Standard:  Weather and air quality
# Guess:     An aviation storm warning (SIGMET) defines its area by corners such as N3000 E15000 (ICAO Annex 3, table A6-1A), and the library returns that area.
# Behavior:  Only corners with trailing letters, such as 3000N 15000E, are recognized. Warnings that follow the standard have no area.
# Output:    3000N 15000E: 4, N3000 E15000: None
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check aviconv-met==0.4.0
seen=$("$folder/bin/python" - <<'END'
from aviconv_met import parse_sigmet
def read(*corners):
    area = " - ".join([*corners, corners[0]])
    warning = f"YBBN SIGMET 1 VALID 050900/051300 YBBN- BRISBANE FIR EMBD TS OBS WI {area} TOP FL400 MOV E 25KT WKN"
    geometry = parse_sigmet(warning).geometry
    return f"{corners[0]}: {geometry and len(geometry.points)}"
print(", ".join([read("3000N 15000E", "3030N 15030E", "3000N 15100E"), read("N3000 E15000", "N3030 E15030", "N3000 E15100")]))
END
)
echo "$seen"
[ "$seen" = '3000N 15000E: 4, N3000 E15000: None' ]
