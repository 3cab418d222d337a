#!/usr/bin/env bash
# quadkeytools 0.0.2, npm.
# Standard:  Geographic formats
# Guess:     On a map of 32 x 32 tiles (level 5), Chicago is on tile 03022 and Berlin is on tile 12021 (Bing Maps Tile System).
# Behavior:  Longitudes are capped at -85.05, which is the minimum latitude. Every location east of that is moved there, so Berlin is on a tile in Canada.
# Output:    Chicago 03022, Berlin 03020
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund quadkeytools@0.0.2
cd "$folder"
seen=$(node - <<'END'
const { locationToQuadkey } = require("quadkeytools");
console.log(`Chicago ${locationToQuadkey({ lat: 41.88, lng: -87.63 }, 5)}, Berlin ${locationToQuadkey({ lat: 52.52, lng: 13.405 }, 5)}`);
END
)
echo "$seen"
[ "$seen" = 'Chicago 03022, Berlin 03020' ]
