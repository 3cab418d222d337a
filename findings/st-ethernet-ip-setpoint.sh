#!/usr/bin/env bash
# st-ethernet-ip 2.7.5, npm.
# Standard:  EtherNet/IP
# Guess:     A PLC setpoint can be written with the type with which it was read, whether unsigned (UINT) or signed (INT).
# Behavior:  A UINT can only be read. A double (LREAL), which newer PLCs have, can be neither read nor written.
# Output:    INT 21 1500, UINT 21 Error, LREAL Error Error
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund st-ethernet-ip@2.7.5
cd "$folder"
seen=$(node - <<'END'
const { Tag } = require("st-ethernet-ip");
function attempt(act) {
  try {
    return act();
  } catch (error) {
    return error.name;
  }
}
function use(name, type, bytes) {
  const tag = new Tag("setpoint");
  const answer = Buffer.from([type, 0, ...bytes]);
  const value = attempt(() => (tag.parseReadMessageResponse(answer), tag.value));
  return `${name} ${value} ${attempt(() => tag.generateWriteMessageRequest(21).subarray(-2).toString("hex"))}`;
}
console.log([use("INT", 0xc3, [21, 0]), use("UINT", 0xc7, [21, 0]), use("LREAL", 0xcb, [0, 0, 0, 0, 0, 0, 0x35, 0x40])].join(", "));
END
)
echo "$seen"
[ "$seen" = 'INT 21 1500, UINT 21 Error, LREAL Error Error' ]
