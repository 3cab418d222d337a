#!/usr/bin/env bash
# @node-wot/core 0.9.2, npm.
# Guess:     a signed field has its sign at any width: all bits set is -1 in the twelve bits of a thermometer, as in eight or sixteen
# Behaviour: only fields of whole bytes have a sign
# Output:    8 bits -1, 12 bits 4095, 16 bits -1
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts @node-wot/core@0.9.2
cd "$folder"
seen=$(timeout 120 node --input-type=module - <<'END'
import wot from "@node-wot/core";
const codecs = wot.ContentSerdes.get();
const content = { type: "application/octet-stream;signed=true", body: Buffer.from("ffff", "hex") };
const read = (bits) => `${bits} bits ${codecs.contentToValue(content, { type: "integer", "ex:bitOffset": 0, "ex:bitLength": bits })}`;
console.log([8, 12, 16].map(read).join(", "));
END
)
echo "$seen"
[ "$seen" = '8 bits -1, 12 bits 4095, 16 bits -1' ]
