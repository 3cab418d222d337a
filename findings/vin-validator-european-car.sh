#!/usr/bin/env bash
# vin-validator 1.0.0, npm.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     A European car's VIN is valid without a check digit. ISO 3779 leaves the ninth position to the manufacturer, Volkswagen uses Z, and only North America and China require a digit.
# Behavior:  Every VIN must have a check digit, so most European VINs are rejected.
# Output:    1FTFW1E57KFA00001 true, WVWZZZ1KZ6W000001 false
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund vin-validator@1.0.0
cd "$folder"
seen=$(node - <<'END'
const { validate } = require("vin-validator");
console.log(["1FTFW1E57KFA00001", "WVWZZZ1KZ6W000001"].map(number => `${number} ${validate(number)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '1FTFW1E57KFA00001 true, WVWZZZ1KZ6W000001 false' ]
