#!/usr/bin/env bash
# @dfinity/cbor 0.2.3, npm.
# Standard:  CBOR and CDDL
# Guess:     A temperature of 21.5 is encoded as a float (f94d60), or rejected if the library does not support floats.
# Behavior:  It is silently encoded as the integer 21, and -0.5 as -1. A peer's float is rejected.
# Output:    21.5 -> 21, -0.5 -> -1, f94d60 -> DecodingError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @dfinity/cbor@0.2.3
cd "$folder"
seen=$(node - <<'END'
const { decode, encode } = require("@dfinity/cbor");
const seen = [21.5, -0.5].map(degrees => `${degrees} -> ${decode(encode(degrees))}`);
try {
  seen.push(`f94d60 -> ${decode(Uint8Array.of(0xf9, 0x4d, 0x60))}`);
} catch (error) {
  seen.push(`f94d60 -> ${error.name}`);
}
console.log(seen.join(", "));
END
)
echo "$seen"
[ "$seen" = '21.5 -> 21, -0.5 -> -1, f94d60 -> DecodingError' ]
