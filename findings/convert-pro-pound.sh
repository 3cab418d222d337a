#!/usr/bin/env bash
# convert-pro 1.3.2, npm.
# Standard:  Units (UCUM and others)
# Guess:     A parcel of 10 pounds weighs 4.53592 kg, the same as one of 160 ounces.
# Behavior:  A pound is defined as 553.592 g, which has one wrong digit. Weights in pounds come out a fifth too high.
# Output:    160 ounce 4.53592 kg, 10 pound 5.53592 kg
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund convert-pro@1.3.2
cd "$folder"
seen=$(node - <<'END'
const { mass } = require("convert-pro").default;
console.log(`160 ounce ${mass("160 ounce", "kg")} kg, 10 pound ${mass("10 pound", "kg")} kg`);
END
)
echo "$seen"
[ "$seen" = '160 ounce 4.53592 kg, 10 pound 5.53592 kg' ]
