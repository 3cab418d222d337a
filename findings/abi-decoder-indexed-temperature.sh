#!/usr/bin/env bash
# abi-decoder 2.4.0, npm.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     An event with a temperature of -5 decodes to "-5", whether or not the parameter is indexed.
# Behavior:  The indexed value stays as its raw 32 bytes, 0xff...fb. An indexed uint8 next to it is decoded as a number.
# Output:    int16 indexed 0xff..fb, uint8 indexed 5, int16 -5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts abi-decoder@2.4.0
cd "$folder"
seen=$(node - <<'END'
const decoder = require("abi-decoder");
const inputs = [
  { name: "a", type: "int16", indexed: true },
  { name: "b", type: "uint8", indexed: true },
  { name: "c", type: "int16", indexed: false },
];
decoder.addABI([{ type: "event", name: "Reading", anonymous: false, inputs }]);
const minus = "0x" + "fb".padStart(64, "f"), plus = "0x" + "5".padStart(64, "0");
const topics = ["0x" + Object.keys(decoder.getMethodIDs())[0], minus, plus];
const [log] = decoder.decodeLogs([{ address: "0x" + "0".repeat(40), topics, data: minus }]);
const told = value => value.length > 9 ? `${value.slice(0, 4)}..${value.slice(-2)}` : value;
console.log(log.events.map((entry, at) => `${entry.type}${inputs[at].indexed ? " indexed" : ""} ${told(entry.value)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = 'int16 indexed 0xff..fb, uint8 indexed 5, int16 -5' ]
