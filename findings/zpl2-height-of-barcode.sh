#!/usr/bin/env bash
# zpl2 1.2.1, PyPI.
# Standard:  ZPL
# Guess:     A Code 128 barcode with only its height of 100 dots set is ^BC,100, because an omitted parameter keeps its comma (Zebra ZPL II, ^BCo,h,f,g,e,m).
# Behavior:  The comma is omitted too, so in ^BC100 the height is in the position of the orientation.
# Output:    with orientation ^BCN,100, without ^BC100
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check --no-deps zpl2==1.2.1
seen=$("$folder/bin/python" - <<'END'
import re
import zpl2
def barcode(**options):
    label = zpl2.Zpl2()
    label.barcode_data(50, 50, zpl2.BARCODE_CODE_128, options, "PARCEL7")
    return re.search(r"\^BC[^^]*", label.output().decode())[0]
print(f"with orientation {barcode(orientation='N', height=100)}, without {barcode(height=100)}")
END
)
echo "$seen"
[ "$seen" = 'with orientation ^BCN,100, without ^BC100' ]
