#!/usr/bin/env bash
# recode-geohash 0.1.0, PyPI.
# Standard:  Geographic formats
# Guess:     A shorter geohash is a prefix of a longer one, so Berlin is u33d, u33dc and u33dc0.
# Behavior:  With an odd number of characters, the last bit is always 0. Five characters give u33db, the cell to the west.
# Output:    u33d u33db u33dc0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check recode-geohash==0.1.0
seen=$("$folder/bin/python" - <<'END'
from recode_geohash import gerar_geohash
print(*(gerar_geohash(52.52, 13.405, length) for length in (4, 5, 6)))
END
)
echo "$seen"
[ "$seen" = 'u33d u33db u33dc0' ]
