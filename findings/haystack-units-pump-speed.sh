#!/usr/bin/env bash
# haystack-units 2.0.8, npm.
# Standard:  Project Haystack
# Guess:     A pump at 60 rpm makes one revolution per second, which is 6.28 rad/s.
# Behavior:  The conversion from minutes is missing, so the result is 60 times too high. Other per-minute units are correct.
# Output:    60 rpm 376.99 rad/s, 60 cpm 1.00 Hz
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund haystack-units@2.0.8
cd "$folder"
seen=$(node - <<'END'
const units = require("haystack-units");
const pairs = [[units.revolutionsPerMinute, units.radiansPerSecond], [units.cyclesPerMinute, units.hertz]];
console.log(pairs.map(([from, to]) => `60 ${from.symbol} ${from.convertTo(60, to).toFixed(2)} ${to.symbol}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '60 rpm 376.99 rad/s, 60 cpm 1.00 Hz' ]
