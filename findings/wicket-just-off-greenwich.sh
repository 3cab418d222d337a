#!/usr/bin/env bash
# wicket 1.3.8 and wkt 0.1.1, npm.
# Standard:  Geographic formats
# Guess:     A point 0.0000001 degrees east of Greenwich is unchanged when one library writes it as WKT and another reads it, because WKT numbers may have exponents (OGC 06-103r4, 7.2.1).
# Behavior:  wkt writes 1e-7, as JavaScript does for such a small number, and wicket stops at the e. The result is 1 degree east, 67 km away.
# Output:    POINT (0.000001 53) 0.000001 53, POINT (1e-7 53) 1 53
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund wicket@1.3.8 wkt@0.1.1
cd "$folder"
seen=$(node - <<'END'
const { stringify } = require("wkt");
const { Wkt } = require("wicket");
function pass(east) {
  const text = stringify({ type: "Point", coordinates: [east, 53] });
  return `${text} ${new Wkt(text).toJson().coordinates.join(" ")}`;
}
console.log([0.000001, 0.0000001].map(pass).join(", "));
END
)
echo "$seen"
[ "$seen" = 'POINT (0.000001 53) 0.000001 53, POINT (1e-7 53) 1 53' ]
