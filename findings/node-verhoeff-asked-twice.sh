#!/usr/bin/env bash
# node-verhoeff 0.0.11, npm.
# Standard:  Number encodings (BCD, LEB128, check digits)
# Guess:     A serial number passed as the digits 2, 3, 6 has the check digit 3 on every call.
# Behavior:  Each call reverses the caller's array, so every second result is the check digit of 632. A number passed as a string is not affected.
# Output:    list 3 6, text 3 3
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund node-verhoeff@0.0.11
cd "$folder"
seen=$(node - <<'END'
const { generate } = require("node-verhoeff");
const digits = [2, 3, 6];
console.log(`list ${generate(digits)} ${generate(digits)}, text ${generate("236")} ${generate("236")}`);
END
)
echo "$seen"
[ "$seen" = 'list 3 6, text 3 3' ]
