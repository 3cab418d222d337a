#!/usr/bin/env bash
# gsone 0.1.0, PyPI.
# Standard:  GS1 and EPCIS
# Guess:     A pallet's SSCC has 18 digits (GS1 General Specifications, AI 00): the extension digit 3, the company prefix 9521321, the serial number 117 in nine digits, and the check digit 7 over all of them.
# Behavior:  The prefix and serial number are padded to 17 digits before the extension digit is added. The result has 19 digits, and the check digit omits the extension digit.
# Output:    (00)3952132100000001172
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check gsone==0.1.0
seen=$("$folder/bin/python" - <<'END'
from gsone.gsone import get_barcode_sscc
print(get_barcode_sscc("9521321", "117", ext="3"))
END
)
echo "$seen"
[ "$seen" = '(00)3952132100000001172' ]
