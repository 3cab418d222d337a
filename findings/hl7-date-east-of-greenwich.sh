#!/usr/bin/env bash
# hl7-date 1.0.1, npm.
# Standard:  HL7
# Guess:     A monitor reading at 10:15 UTC on 1 July 2026 is written as 202607010615-0400 in New York and as 202607011215+0200 in Berlin (HL7 v2, type DTM).
# Behavior:  East of Greenwich, the offset has two signs, so the result is not a valid HL7 time.
# Output:    202607010615-0400 202607011215+-200
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund hl7-date@1.0.1
cd "$folder"
seen=$(node - <<'END'
const { stringify } = require("hl7-date");
function write(zone) {
  process.env.TZ = zone;
  return stringify(new Date("2026-07-01T10:15:00Z"));
}
console.log(write("America/New_York"), write("Europe/Berlin"));
END
)
echo "$seen"
[ "$seen" = '202607010615-0400 202607011215+-200' ]
