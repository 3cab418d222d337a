#!/usr/bin/env bash
# geojson-to-gml-3 2.0.2, npm.
# Standard:  Geographic formats
# Guess:     With coordinateOrder = false, GML has the latitude first, so a buoy at 60.39 N, 5.32 E and height 0 is written as 60.39 5.32 0.
# Behavior:  A height of 0 is treated as missing, and all three numbers are reversed. At a height of 12 m, the order is correct.
# Output:    60.39 5.32 12, 0 60.39 5.32
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund geojson-to-gml-3@2.0.2
cd "$folder"
seen=$(node - <<'END'
const { config, geomToGml } = require("geojson-to-gml-3");
config.coordinateOrder = false;
const place = height => geomToGml({ type: "Point", coordinates: [5.32, 60.39, height] }, "buoy").match(/<gml:pos>(.*)<\/gml:pos>/)[1];
console.log(`${place(12)}, ${place(0)}`);
END
)
echo "$seen"
[ "$seen" = '60.39 5.32 12, 0 60.39 5.32' ]
