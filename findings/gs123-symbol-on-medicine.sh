#!/usr/bin/env bash
# gs123 4.0.1 and zxing-cpp 3.2.1, PyPI.
# Standard:  GS1 and EPCIS
# Guess:     A GS1 DataMatrix starts with FNC1 and omits the parentheses of the printed text, so a scanner reports it as ]d2 (GS1 General Specifications, GS1 DataMatrix).
# Behavior:  FNC1 is missing, and the parentheses are encoded. zxing-cpp reports an ordinary Data Matrix, ]d1.
# Output:    ]d1 (01)09506000134352(21)SN7
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check gs123==4.0.1 zxing-cpp==3.2.1
seen=$("$folder/bin/python" - <<'END'
import zxingcpp
from gs123.datamatrix import GS1DataMatrix
matrix = GS1DataMatrix("(01)09506000134352(21)SN7").matrix
border, scale = 2, 4
light = [0] * (len(matrix) + 2 * border)
rows = [light] * border + [[0] * border + list(row) + [0] * border for row in matrix] + [light] * border
pixels = bytes(0 if module else 255 for row in rows for _ in range(scale) for module in row for _ in range(scale))
image = memoryview(pixels).cast("B", [len(rows) * scale] * 2)
scanned = zxingcpp.read_barcode(image)
print(scanned.symbology_identifier, scanned.text)
END
)
echo "$seen"
[ "$seen" = ']d1 (01)09506000134352(21)SN7' ]
