#!/usr/bin/env bash
# @node-wot/core 0.9.2, npm.
# Standard:  W3C Web of Things
# Guess:     A signed field is signed at any width. With all bits set, a thermometer's twelve-bit field is -1, like a field of eight or sixteen bits.
# Behavior:  Only fields that consist of whole bytes are read as signed.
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
