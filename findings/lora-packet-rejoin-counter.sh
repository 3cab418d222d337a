#!/usr/bin/env bash
# lora-packet 0.9.3, npm.
# Standard:  LoRaWAN and Cayenne LPP
# Guess:     A rejoin-request of type 1 (LoRaWAN 1.1, 6.2.4) counts its attempts in the two bytes after the DevEUI, so 0005 is the fifth attempt, as in type 0.
# Behavior:  For type 1, the counter is read from the middle of the DevEUI and never changes.
# Output:    type 0 0005, type 1 0405
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund lora-packet@0.9.3
cd "$folder"
seen=$(node - <<'END'
const { fromWire } = require("lora-packet");
const netID = "130000", joinEUI = "1817161514131211", devEUI = "0807060504030201", count = "0500", mic = "00000000";
const read = (...parts) => fromWire(Buffer.from(["c0", ...parts, devEUI, count, mic].join(""), "hex"));
const type0 = read("00", netID), type1 = read("01", joinEUI);
console.log(`type 0 ${type0.RJCount0.toString("hex")}, type 1 ${type1.RJCount1.toString("hex")}`);
END
)
echo "$seen"
[ "$seen" = 'type 0 0005, type 1 0405' ]
