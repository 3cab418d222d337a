#!/usr/bin/env bash
# eip712-structs-ng 3.0.0, PyPI.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     An array of two readings hashes like a struct of two readings (EIP-712, encodeData), as is the case for an array of two numbers.
# Behavior:  The readings in an array are not hashed individually first. Wallets and contracts compute a different hash and reject the signature.
# Output:    numbers same, readings other
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check eip712-structs-ng==3.0.0 eth-utils==6.0.0 pycryptodome==4.8.0
seen=$("$folder/bin/python" - <<'END'
from eip712_structs import Array, EIP712Struct, Int
from eth_utils.crypto import keccak
class Reading(EIP712Struct):
    value = Int(16)
def compare(member, one, other):
    class Report(EIP712Struct):
        values = Array(member)
    class Pair(EIP712Struct):
        first = member
        second = member
    listed, single = Report(values=[one, other]).encode_value(), Pair(first=one, second=other).encode_value()
    return "same" if listed == keccak(single) else "other"
print(f"numbers {compare(Int(16), 5, 6)}, readings {compare(Reading, Reading(value=5), Reading(value=6))}")
END
)
echo "$seen"
[ "$seen" = 'numbers same, readings other' ]
