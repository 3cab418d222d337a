#!/usr/bin/env bash
# pluscodes 3.0.1 and open-location-code-typescript 1.5.0, npm.
# Standard:  Geographic formats
# Guess:     A location lies within the area of its plus code, which includes the southern edge. In Cape Town, -33.92, 18.42 is 4FRW3CJC+22.
# Behavior:  pluscodes loses the last bit in floating point and returns the code to the south. This affects nearly half of all latitudes with two decimal places.
# Output:    pluscodes 4FRW3CHC+X2, open-location-code-typescript 4FRW3CJC+22
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund pluscodes@3.0.1 open-location-code-typescript@1.5.0
cd "$folder"
seen=$(node - <<'END'
const { encode } = require("pluscodes");
const { default: OpenLocationCode } = require("open-location-code-typescript");
console.log(`pluscodes ${encode({ latitude: -33.92, longitude: 18.42 })}, open-location-code-typescript ${OpenLocationCode.encode(-33.92, 18.42)}`);
END
)
echo "$seen"
[ "$seen" = 'pluscodes 4FRW3CHC+X2, open-location-code-typescript 4FRW3CJC+22' ]
