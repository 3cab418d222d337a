#!/usr/bin/env bash
# smartcar-unit 2.1.0, npm.
# Standard:  Units (UCUM and others)
# Guess:     A car's 184000 miles convert to 296119.3 km with one decimal place, and to 296119 km with none.
# Behavior:  Zero decimal places disables rounding, so the result is 296119.29600000003.
# Output:    1 296119.3, 0 296119.29600000003
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund smartcar-unit@2.1.0
cd "$folder"
seen=$(node - <<'END'
const unit = require("smartcar-unit");
console.log([1, 0].map(places => `${places} ${unit(184000, "miles").as("km", places)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '1 296119.3, 0 296119.29600000003' ]
