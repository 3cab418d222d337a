#!/usr/bin/env bash
# iso-container 1.1.0 and iso6346-containers 0.2.1, PyPI.
# Standard:  Containers and packing
# Guess:     A container's check digit is its weighted sum modulo 11, with 0 for a remainder of 10 (ISO 6346, annex A), so CSQU0000070 is valid.
# Behavior:  iso-container compares the remainder directly and rejects about one valid number in eleven. iso6346-containers accepts both test numbers.
# Output:    CSQU3054383 True True, CSQU0000070 False True
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check iso-container==1.1.0 iso6346-containers==0.2.1
seen=$("$folder/bin/python" - <<'END'
import iso6346
from iso_container import validate_container
print(*[f"{number} {validate_container(number)} {iso6346.validate(number)}" for number in ("CSQU3054383", "CSQU0000070")], sep=", ")
END
)
echo "$seen"
[ "$seen" = 'CSQU3054383 True True, CSQU0000070 False True' ]
