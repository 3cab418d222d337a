#!/usr/bin/env bash
# @st-one-io/nodes7 1.1.2, npm.
# Standard:  PLCs (S7, FINS, PLCopen)
# Guess:     T5 is decoded to the timer's remaining 127 seconds, just as a date (DT) is decoded to a date. Siemens S5TIME encodes this as 2127 (the time base of seconds and three decimal digits).
# Behavior:  The bits are read as a plain integer, 8487.
# Output:    8487 2026-12-04T12:30:15.000Z
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @st-one-io/nodes7@1.1.2
cd "$folder"
seen=$(node - <<'END'
const { S7Item } = require("@st-one-io/nodes7");
const read = (address, bytes) => {
  const item = new S7Item("item", address);
  item.readValueFromResponse({ returnCode: 255, data: Buffer.from(bytes, "hex") }, item.getReadItemRequest());
  item.updateValueFromBuffer();
  return item.value;
};
console.log(read("T5", "2127"), read("DB1,DTZ0", "2612041230150006").toISOString());
END
)
echo "$seen"
[ "$seen" = '8487 2026-12-04T12:30:15.000Z' ]
