#!/usr/bin/env bash
# bcd 1.0.0, npm.
# Standard:  Number encodings (BCD, LEB128, check digits)
# Guess:     The ten-digit meter number 5000000000 fits into five bytes of packed BCD, as 5000000000.
# Behavior:  The number is silently truncated to 32 bits first, which yields another meter's number.
# Output:    4000000000 -> 4000000000, 5000000000 -> 0705032704
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund bcd@1.0.0
cd "$folder"
seen=$(node --no-deprecation - <<'END'
const { encode } = require("bcd");
console.log([4000000000, 5000000000].map(number => `${number} -> ${encode(number, 5).toString("hex")}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '4000000000 -> 4000000000, 5000000000 -> 0705032704' ]
