#!/usr/bin/env bash
# candied 2.2.0, npm.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     The first two bytes of a CAN frame, 12 34, decode to 4660 in Motorola byte order (7|16@0+ in a DBC file) and to 13330 in Intel byte order (0|16@1+).
# Behavior:  Motorola bits are numbered differently than in DBC files. The result is NaN, or a wrong number for a later signal (22136).
# Output:    0|16@1+ 13330, 7|16@0+ NaN, 23|16@0+ 9320
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund candied@2.2.0
cd "$folder"
seen=$(node --input-type=module - <<'END'
import candied from "candied";
function read(place) {
  const can = new candied.Can();
  can.database = new candied.Dbc().load(`VERSION ""\nBU_: Engine Display\nBO_ 100 State: 8 Engine\n SG_ speed : ${place} (1,0) [0|0] "rpm" Display\n`);
  const frame = can.createFrame(100, [0x12, 0x34, 0x56, 0x78, 0x9a, 0xbc, 0xde, 0xf0]);
  return parseInt(can.decode(frame).boundSignals.get("speed").physValue);
}
console.log(["0|16@1+", "7|16@0+", "23|16@0+"].map(place => `${place} ${read(place)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '0|16@1+ 13330, 7|16@0+ NaN, 23|16@0+ 9320' ]
