#!/usr/bin/env bash
# pymodbus 3.16.1, PyPI.
# Standard:  Modbus and SunSpec
# Guess:     Word order applies only to numbers, so a string in registers is the same in both orders.
# Behavior:  word_order="little" also reverses the words of a string, so "abcd" becomes "cdab" in the registers.
# Output:    abcd cdab
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pymodbus==3.16.1
seen=$("$folder/bin/python" - <<'END'
from pymodbus.client.mixin import ModbusClientMixin as Client
text = Client.DATATYPE.STRING
orders = [Client.convert_to_registers("abcd", text, word_order=order) for order in ("big", "little")]
print(*(b"".join(register.to_bytes(2, "big") for register in registers).decode() for registers in orders))
END
)
echo "$seen"
[ "$seen" = 'abcd cdab' ]
