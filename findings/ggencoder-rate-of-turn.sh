#!/usr/bin/env bash
# ggencoder 1.0.10, npm.
# Standard:  AIS and NMEA
# Guess:     All fields of an AIS position report are converted to their units: 10 knots, a course of 90 degrees and a turn of 100 degrees per minute.
# Behavior:  The rate of turn keeps its encoded form, 4.733 times its square root (ITU-R M.1371-5, message 1). It is 47 for 100 degrees per minute and 21 for 20.
# Output:    10 90 47, 10 90 21
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ggencoder@1.0.10
cd "$folder"
seen=$(node - <<'END'
const { AisDecode } = require("ggencoder");
const reports = ["!AIVDM,1,1,,A,139Lg1w;iT0eid0LW3P3Q2l1P000,0*0B", "!AIVDM,1,1,,A,139Lg1w5AT0eid0LW3P3Q2l1P000,0*2D"];
console.log(reports.map(report => new AisDecode(report)).map(ship => `${ship.sog} ${ship.cog} ${ship.rot}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '10 90 47, 10 90 21' ]
