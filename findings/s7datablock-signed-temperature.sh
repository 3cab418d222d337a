#!/usr/bin/env bash
# s7datablock 0.0.2, PyPI.
# Standard:  PLCs (S7, FINS, PLCopen)
# Guess:     A Siemens PLC stores 215 as 00d7, high byte first, for both signed (Int) and unsigned (UInt) integers.
# Behavior:  An Int is read low byte first, as -10496. UInt and DInt are read correctly.
# Output:    UInt 215, Int -10496, DInt 215
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check s7datablock==0.0.2
seen=$("$folder/bin/python" - <<'END'
from s7datablock import S7Field
def read(kind, data):
    return f"{kind} {S7Field.create(0, kind).unpack(bytearray.fromhex(data))}"
print(read("UInt", "00d7"), read("Int", "00d7"), read("DInt", "000000d7"), sep=", ")
END
)
echo "$seen"
[ "$seen" = 'UInt 215, Int -10496, DInt 215' ]
