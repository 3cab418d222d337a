#!/usr/bin/env bash
# knxultimate 5.4.0, npm.
# Standard:  KNX and BACnet
# Guess:     KNX sends four room setpoints in one message (DPT 213.100) as signed 16-bit integers in steps of 0.02 degrees, so 21 degrees is 1050 and 17 degrees is 850.
# Behavior:  The setpoints are written and read as 16-bit floats (DPT 9). Other devices read 61.96 and 34 degrees, and their 21 degrees is read as 10.5.
# Output:    21 17 sent as 61.96 34.00, 21 read as 10.5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund knxultimate@5.4.0
cd "$folder"
seen=$(node - <<'END'
const { dptlib } = require("knxultimate");
const type = dptlib.resolve("213.100");
const sent = type.formatAPDU({ Comfort: 21, Standby: 19, Economy: 17, BuildingProtection: 7 });
const [day, night] = [0, 4].map(place => (sent.readInt16BE(place) * 0.02).toFixed(2));
const others = Buffer.alloc(8);
others.writeInt16BE(21 / 0.02);
console.log(`21 17 sent as ${day} ${night}, 21 read as ${type.fromBuffer(others).Comfort}`);
END
)
echo "$seen"
[ "$seen" = '21 17 sent as 61.96 34.00, 21 read as 10.5' ]
