#!/usr/bin/env bash
# uf2 2.0.0, npm.
# Standard:  Firmware images
# Guess:     Both isUF2Block and decodeBlock recognize a firmware block that follows an 8-byte header in a message.
# Behavior:  isUF2Block checks the start of the message, regardless of the block's offset, and returns false. decodeBlock decodes the block.
# Output:    alone true 10000000, in a message false 10000000
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund uf2@2.0.0
cd "$folder"
seen=$(node - <<'END'
const { decodeBlock, encodeBlock, isUF2Block } = require("uf2");
const payload = new Uint8Array(256);
const block = encodeBlock({ flags: 0, flashAddress: 0x10000000, payload, blockNumber: 0, totalBlocks: 1, boardFamily: 0 });
const message = Buffer.concat([Buffer.alloc(8), block]);
const seen = [block, message.subarray(8)].map(bytes => `${isUF2Block(bytes)} ${decodeBlock(bytes).flashAddress.toString(16)}`);
console.log(`alone ${seen[0]}, in a message ${seen[1]}`);
END
)
echo "$seen"
[ "$seen" = 'alone true 10000000, in a message false 10000000' ]
