#!/usr/bin/env bash
# complete-teltonika-parser 0.3.4 and teltonika-parser 0.0.15, npm.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     Two parsers of Teltonika's Codec 8 agree on the altitude of a truck at Schiphol, which is 4 m below sea level.
# Behavior:  complete-teltonika-parser reads the coordinates with a sign, but the altitude without one, and puts the truck 65 km up.
# Output:    complete-teltonika-parser 65532, teltonika-parser -4
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts complete-teltonika-parser@0.3.4 teltonika-parser@0.0.15
cd "$folder"
seen=$(timeout 60 node - <<'END'
const { ProtocolParser } = require("complete-teltonika-parser");
const Parser = require("teltonika-parser");
const hex = (bytes, value) => BigInt.asUintN(8 * bytes, BigInt(value)).toString(16).padStart(2 * bytes, "0");
const position = hex(4, 47639000) + hex(4, 523086000) + hex(2, -4) + hex(2, 90) + hex(1, 9) + hex(2, 0);
const data = "0801" + hex(8, 1796122800000) + "00" + position + "0001" + "01ef01" + "000000" + "01";
let crc = 0;
for (const byte of Buffer.from(data, "hex")) {
  crc ^= byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc >> 1) ^ (crc & 1 ? 0xa001 : 0);
}
const packet = hex(4, 0) + hex(4, data.length / 2) + data + hex(4, crc);
const first = new ProtocolParser(packet).Content.AVL_Datas[0].GPSelement.Altitude;
const second = new Parser(Buffer.from(packet, "hex")).getAvl().records[0].gps.altitude;
console.log(`complete-teltonika-parser ${first}, teltonika-parser ${second}`);
END
)
echo "$seen"
[ "$seen" = 'complete-teltonika-parser 65532, teltonika-parser -4' ]
