#!/usr/bin/env bash
# hl7parser 1.0.1, npm.
# Standard:  HL7
# Guess:     A pulse oximeter reading at 20260704123015+0200 (HL7 v2, type DTM) was taken at 10:30:15 UTC.
# Behavior:  The offset is ignored, and the time is parsed as 12:30:15 in the computer's local zone. Two hospitals get different times for one reading.
# Output:    UTC 2026-07-04T12:30:15.000Z, Asia/Tokyo 2026-07-04T03:30:15.000Z
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund hl7parser@1.0.1
cd "$folder"
seen=$(node - <<'END'
const { create } = require("hl7parser");
function read(zone) {
  process.env.TZ = zone;
  const message = create("MSH|^~\\&|OXIMETER|WARD|||20260704123015+0200||ORU^R01|1|P|2.6");
  return `${zone} ${message.get("MSH.7").toDate().toISOString()}`;
}
console.log(["UTC", "Asia/Tokyo"].map(read).join(", "));
END
)
echo "$seen"
[ "$seen" = 'UTC 2026-07-04T12:30:15.000Z, Asia/Tokyo 2026-07-04T03:30:15.000Z' ]
