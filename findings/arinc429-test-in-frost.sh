#!/usr/bin/env bash
# arinc429 0.1.7, PyPI.
# Standard:  ADS-B, ARINC 429 and ASTERIX
# Guess:     An aircraft thermometer under test sets bits 30 and 31 to 2, "functional test" (ARINC 429 part 1, 2.1.5.2), at any temperature.
# Behavior:  Below zero, the sign overflows into bit 30. The test value is sent with status 3, "normal operation".
# Output:    40 degrees: status 2, -40 degrees: status 3
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check arinc429==0.1.7
seen=$("$folder/bin/python" - <<'END'
from arinc429 import Encoder
def status(degrees):
    encoder = Encoder()
    encoder.encode(degrees, msb=28, lsb=18, label=0o213, ssm=2, scale=0.25, encoding="BNR")
    return encoder.word >> 29 & 3
print(", ".join(f"{degrees} degrees: status {status(degrees)}" for degrees in (40, -40)))
END
)
echo "$seen"
[ "$seen" = '40 degrees: status 2, -40 degrees: status 3' ]
