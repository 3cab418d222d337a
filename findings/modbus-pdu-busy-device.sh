#!/usr/bin/env bash
# modbus-pdu 1.14.1, npm.
# Standard:  Modbus and SunSpec
# Guess:     The response 0b ffff 0108 to Get Comm Event Counter means that a drive is busy (status ffff) and has 264 events (the example in MODBUS Application Protocol, 6.9).
# Behavior:  One byte is read for each of the two words, so both numbers come from the status and the count is always 0 or 255. The event log's count of 264 is read correctly.
# Output:    counter 255, log 264
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund modbus-pdu@1.14.1
cd "$folder"
seen=$(node - <<'END'
const modbus = require("modbus-pdu");
const counter = modbus.Response(Buffer.from("0bffff0108", "hex"));
const log = modbus.Response(Buffer.from("0c080000010801212000", "hex"));
console.log(`counter ${counter.event_count}, log ${log.event_count}`);
END
)
echo "$seen"
[ "$seen" = 'counter 255, log 264' ]
