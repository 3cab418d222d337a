#!/usr/bin/env bash
# simple-rlp 0.1.3, PyPI.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     RLP encodes numbers without leading zeros, so 100 is 64, 1000 is 8203e8, and a transaction's 21000 gas is 825208.
# Behavior:  A number whose first byte is 16 or more gets a leading zero byte, which Ethereum clients reject. This affects 100 and 21000, but not 1000.
# Output:    820064 8203e8 83005208
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check simple-rlp==0.1.3
seen=$("$folder/bin/python" - <<'END'
import rlp
print(*(rlp.encode(number).hex() for number in (100, 1000, 21000)))
END
)
echo "$seen"
[ "$seen" = '820064 8203e8 83005208' ]
