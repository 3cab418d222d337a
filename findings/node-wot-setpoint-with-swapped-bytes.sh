#!/usr/bin/env bash
# @node-wot/core 0.9.2, npm.
# Standard:  W3C Web of Things
# Guess:     A setpoint for byte-swapped registers (byteSeq=BIG_ENDIAN_BYTE_SWAP) is read back unchanged.
# Behavior:  Bytes are swapped on reading but not on writing, so 1500 is read back as 56325.
# Output:    written 000005dc, read 56325
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts @node-wot/core@0.9.2
cd "$folder"
seen=$(timeout 120 node --input-type=module - <<'END'
import wot from "@node-wot/core";
const codecs = wot.ContentSerdes.get();
const type = "application/octet-stream;length=4;byteSeq=BIG_ENDIAN_BYTE_SWAP", schema = { type: "integer" };
const body = await codecs.valueToContent(1500, schema, type).toBuffer();
console.log(`written ${body.toString("hex")}, read ${codecs.contentToValue({ type, body }, schema)}`);
END
)
echo "$seen"
[ "$seen" = 'written 000005dc, read 56325' ]
