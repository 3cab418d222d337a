#!/usr/bin/env bash
# amshan 2.1.1, PyPI.
# Standard:  DLMS, IEC 62056 and SML
# Guess:     The OBIS code for energy on channel 1, 1-1:1.8.1 (IEC 62056-6-1), survives parsing and formatting, as 1.8.1 does.
# Behavior:  The first group is written twice. The library cannot parse the result, 1-1-1:1.8.1.
# Output:    1.8.1 1.8.1, 1-1:1.8.1 1-1-1:1.8.1 ValueError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check amshan==2.1.1
seen=$("$folder/bin/python" - <<'END'
from han.obis import Obis
def pass_on(code):
    written = str(Obis.from_string(code))
    try:
        return f"{code} {Obis.from_string(written)}"
    except ValueError as error:
        return f"{code} {written} {type(error).__name__}"
print(", ".join(map(pass_on, ["1.8.1", "1-1:1.8.1"])))
END
)
echo "$seen"
[ "$seen" = '1.8.1 1.8.1, 1-1:1.8.1 1-1-1:1.8.1 ValueError' ]
