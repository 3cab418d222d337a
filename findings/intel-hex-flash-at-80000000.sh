#!/usr/bin/env bash
# intel-hex 0.2.0 and nrf-intel-hex 1.4.0, npm.
# Standard:  Firmware images
# Guess:     Firmware for flash at 80000000, as in Infineon's automotive TriCore, is parsed like firmware at 08000000, because Intel HEX has 32-bit addresses.
# Behavior:  In both libraries, the upper half of the address becomes negative, and the first data causes an error.
# Output:    08000000 01020304 01020304, 80000000 RangeError Error
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund intel-hex@0.2.0 nrf-intel-hex@1.4.0
cd "$folder"
seen=$(node - <<'END'
const { parse } = require("intel-hex");
const MemoryMap = require("nrf-intel-hex");
const data = ":0400000001020304F2\n:00000001FF\n";
function attempt(read) {
  try {
    return Buffer.from(read()).toString("hex");
  } catch (error) {
    return error.name;
  }
}
function use(name, place, address) {
  const one = attempt(() => parse(place + data, undefined, address).data);
  const other = attempt(() => MemoryMap.fromHex(place + data).get(address));
  return `${name} ${one} ${other}`;
}
console.log(`${use("08000000", ":020000040800F2\n", 0x08000000)}, ${use("80000000", ":0200000480007A\n", 0x80000000)}`);
END
)
echo "$seen"
[ "$seen" = '08000000 01020304 01020304, 80000000 RangeError Error' ]
