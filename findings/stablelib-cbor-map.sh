#!/usr/bin/env bash
# @stablelib/cbor 2.0.4, npm.
# Standard:  CBOR and CDDL
# Guess:     A Map is encoded as a CBOR map, so {1: 2100} is a101190834. Only a Map can have the integer keys that small devices use.
# Behavior:  Every Map is silently encoded as an empty map (a0). An object's keys are encoded as strings.
# Output:    Map a0, object a16131190834
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @stablelib/cbor@2.0.4
cd "$folder"
seen=$(node - <<'END'
const { encode } = require("@stablelib/cbor");
const write = value => Buffer.from(encode(value)).toString("hex");
console.log(`Map ${write(new Map([[1, 2100]]))}, object ${write({ 1: 2100 })}`);
END
)
echo "$seen"
[ "$seen" = 'Map a0, object a16131190834' ]
