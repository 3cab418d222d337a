#!/usr/bin/env bash
# knx 2.5.4, npm.
# Standard:  KNX and BACnet
# Guess:     KNX sensors send 7fff when they have no valid temperature (DPT 9), and the library distinguishes it from a value.
# Behavior:  It is decoded as an ordinary temperature of 670760.96 °C.
# Output:    21.5 670760.96
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts knx@2.5.4
cd "$folder"
seen=$(node - <<'END'
const points = require("knx/src/dptlib");
const temperature = points.resolve("DPT9.001");
console.log(...["0c33", "7fff"].map(sent => points.fromBuffer(Buffer.from(sent, "hex"), temperature)));
END
)
echo "$seen"
[ "$seen" = '21.5 670760.96' ]
