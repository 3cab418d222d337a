#!/usr/bin/env bash
# zpl-core 0.1.0, PyPI.
# Standard:  ZPL
# Guess:     A UPC-A barcode is printed with ^BU, and a UPC-E barcode with ^B9 (Zebra ZPL II, bar code commands).
# Behavior:  UPC-A is sent as ^B9, which is UPC-E, and UPC-E is sent as ^B0, which is Aztec. EAN-13 is correct.
# Output:    ean13 ^BE, upca ^B9, upce ^B0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check zpl-core==0.1.0
seen=$("$folder/bin/python" - <<'END'
from zpl_core.builder import build_label
def command(symbology, data):
    label, _ = build_label({"fields": [{"type": "barcode", "symbology": symbology, "data": data}]})
    start = label.index("^B")
    return f"{symbology} {label[start:start + 3]}"
print(", ".join([command("ean13", "4006381333931"), command("upca", "036000291452"), command("upce", "01234565")]))
END
)
echo "$seen"
[ "$seen" = 'ean13 ^BE, upca ^B9, upce ^B0' ]
