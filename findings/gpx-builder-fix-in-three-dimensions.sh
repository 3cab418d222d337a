#!/usr/bin/env bash
# gpx-builder 6.0.0, npm.
# Standard:  Geographic formats
# Guess:     A point's GPS fix is written as none, 2d, 3d, dgps or pps (GPX 1.1, fixType).
# Behavior:  Only numbers are written. The value 3d is silently omitted, and 3 becomes <fix>3</fix>, which GPX does not allow.
# Output:    3d: <sat>7</sat>, 3: <fix>3</fix><sat>7</sat>
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund gpx-builder@6.0.0
cd "$folder"
seen=$(node - <<'END'
const { BaseBuilder, buildGPX } = require("gpx-builder");
const written = fix => buildGPX(new BaseBuilder().setSegmentPoints([new BaseBuilder.MODELS.Point(47.26, 11.39, { fix, sat: 7 })]).toObject());
console.log(["3d", 3].map(fix => `${fix}: ${written(fix).match(/<(fix|sat)>.*?<\/\1>/g).join("")}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '3d: <sat>7</sat>, 3: <fix>3</fix><sat>7</sat>' ]
