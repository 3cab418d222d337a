#!/usr/bin/env bash
# degrees-to-direction 1.1.1, npm.
# Standard:  Weather and air quality
# Guess:     A wind of 5 m/s toward the east (u = 5, v = 0) is a west wind. atan2(-u, -v) gives its direction as -90 degrees, which equals 270.
# Behavior:  Angles above 360 are wrapped, but negative angles are not. They all yield N.
# Output:    270 W, 630 W, -90 N
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund degrees-to-direction@1.1.1
cd "$folder"
seen=$(node - <<'END'
const direction = require("degrees-to-direction");
const [u, v] = [5, 0];
const angles = [270, 630, Math.atan2(-u, -v) * 180 / Math.PI];
console.log(angles.map(angle => `${angle} ${direction(angle)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '270 W, 630 W, -90 N' ]
