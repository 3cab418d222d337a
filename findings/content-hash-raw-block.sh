#!/usr/bin/env bash
# content-hash 2.5.2, npm.
# Standard:  IPFS and Merkle trees
# Guess:     An ENS content hash (EIP-1577) of a raw block, which IPFS creates for small files, decodes to a raw CID (bafkrei...).
# Behavior:  The codec is dropped, and the CID is that of a directory or large file (dag-pb). Two different content hashes yield the same CID.
# Output:    dag-pb QmRAQB6YaCyidP37UdDnjFY5vQuiBrcqdyoW1CuDgwxkD4, raw QmRAQB6YaCyidP37UdDnjFY5vQuiBrcqdyoW1CuDgwxkD4
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund content-hash@2.5.2
cd "$folder"
seen=$(node - <<'END'
const { decode } = require("content-hash");
const digest = "122029f2d17be6139079dc48696d1f582a8530eb9805b561eda517e22a892c7e3f1f";
console.log(`dag-pb ${decode("e3010170" + digest)}, raw ${decode("e3010155" + digest)}`);
END
)
echo "$seen"
[ "$seen" = 'dag-pb QmRAQB6YaCyidP37UdDnjFY5vQuiBrcqdyoW1CuDgwxkD4, raw QmRAQB6YaCyidP37UdDnjFY5vQuiBrcqdyoW1CuDgwxkD4' ]
