#!/usr/bin/env bash
# phable 0.1.29, PyPI.
# Standard:  Project Haystack
# Guess:     Parsing a building's coordinates from Haystack JSON does not affect other calculations, so 1234567.89 plus 0.10 is 1234567.99.
# Behavior:  It limits all later Decimal arithmetic to six digits, so the sum is 1234570. Parsing the coordinates from Zinc has no such effect.
# Output:    Zinc 1234567.99, JSON 1234570
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check phable==0.1.29
seen=$("$folder/bin/python" - <<'END'
from decimal import Decimal
from phable import ph_from_json, ph_from_zinc
def bill():
    return f"{Decimal('1234567.89') + Decimal('0.10'):f}"
ph_from_zinc("{geoCoord:C(52.52,13.405)}")
zinc = bill()
ph_from_json('{"geoCoord": {"_kind": "coord", "lat": 52.52, "lng": 13.405}}')
print(f"Zinc {zinc}, JSON {bill()}")
END
)
echo "$seen"
[ "$seen" = 'Zinc 1234567.99, JSON 1234570' ]
