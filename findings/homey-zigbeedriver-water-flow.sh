#!/usr/bin/env bash
# homey-zigbeedriver 2.2.18, npm.
# Standard:  Zigbee and Z-Wave
# Guess:     A Zigbee flow meter reports 1.2 m³/h as 12, in tenths (Zigbee Cluster Library, Flow Measurement), and Homey shows 20 l/min.
# Behavior:  The value is divided by 16.67 instead of multiplied, which gives 0.1 l/min. A flow of 0.6 m³/h is shown as 0.
# Output:    1.2 m3/h 0.1 l/min, 0.6 m3/h 0 l/min
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --legacy-peer-deps homey-zigbeedriver@2.2.18
cd "$folder"
seen=$(node - <<'END'
const water = require("homey-zigbeedriver/lib/system/capabilities/measure_water/flowMeasurement.js");
console.log([12, 6].map(sent => `${sent / 10} m3/h ${water.reportParser(sent)} l/min`).join(", "));
END
)
echo "$seen"
[ "$seen" = '1.2 m3/h 0.1 l/min, 0.6 m3/h 0 l/min' ]
