#!/usr/bin/env bash
# gps-time 1.0.8, npm.
# Standard:  GNSS, satellites and time
# Guess:     GPS time is continuous, so a quarter of a second after 1384035218000 ms it is 1384035218250.
# Behavior:  Any time that is not a whole second is treated as a leap second, so every reading with milliseconds is half a second late.
# Output:    0 -> 1384035218000, 250 -> 1384035218750, back 750
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund gps-time@1.0.8
cd "$folder"
seen=$(node - <<'END'
const { toGPSMS, toUnixMS } = require("gps-time");
const second = 1700000000000, later = toGPSMS(second + 250);
console.log(`0 -> ${toGPSMS(second)}, 250 -> ${later}, back ${toUnixMS(later) - second}`);
END
)
echo "$seen"
[ "$seen" = '0 -> 1384035218000, 250 -> 1384035218750, back 750' ]
