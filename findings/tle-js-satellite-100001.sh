#!/usr/bin/env bash
# tle.js 5.0.3, npm.
# Standard:  GNSS, satellites and time
# Guess:     A two-line element set has five digits for the satellite number, so 100001 is written as A0001 (Space-Track's Alpha-5) and is parsed as 100001.
# Behavior:  Every satellite number above 99999 is parsed as NaN, but the set is still considered valid.
# Output:    99999 true, NaN true
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund tle.js@5.0.3
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { computeChecksum, getCatalogNumber, isValidTLE } from "tle.js";
function read(number) {
  const lines = [
    `1 ${number}U 26001A   26185.50000000  .00000000  00000-0  00000-0 0  999?`,
    `2 ${number}  97.5000 100.0000 0010000 100.0000 260.0000 15.20000000    1?`,
  ].map(line => line.replace("?", computeChecksum(line)));
  return `${getCatalogNumber(lines)} ${isValidTLE(lines)}`;
}
console.log(["99999", "A0001"].map(read).join(", "));
END
)
echo "$seen"
[ "$seen" = '99999 true, NaN true' ]
