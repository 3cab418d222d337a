#!/usr/bin/env bash
# @oslojs/cbor 1.0.0, npm.
# Standard:  CBOR and CDDL
# Guess:     A four-byte counter can reach 4294967295 (RFC 8949, 3.1), so 1a80000000 is 2147483648.
# Behavior:  The maximum is 2147483647, and the next number raises a TypeError. The same number in eight bytes is decoded.
# Output:    1a7fffffff 2147483647, 1a80000000 TypeError, 1b0000000080000000 2147483648
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @oslojs/cbor@1.0.0
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { decodeCBORToNativeValueNoLeftoverBytes as decode } from "@oslojs/cbor";
const read = hex => {
  try {
    return `${hex} ${decode(Buffer.from(hex, "hex"), 1)}`;
  } catch (error) {
    return `${hex} ${error.name}`;
  }
};
console.log(["1a7fffffff", "1a80000000", "1b0000000080000000"].map(read).join(", "));
END
)
echo "$seen"
[ "$seen" = '1a7fffffff 2147483647, 1a80000000 TypeError, 1b0000000080000000 2147483648' ]
