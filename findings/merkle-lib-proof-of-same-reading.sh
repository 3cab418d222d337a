#!/usr/bin/env bash
# merkle-lib 2.0.10, npm.
# Standard:  IPFS and Merkle trees
# Guess:     A reading's proof can be looked up by its hash, even if the hash was recomputed from the reading.
# Behavior:  Only the Buffer object from which the tree was built is found. An equal Buffer, from a file or another program, has no proof (null).
# Output:    same Buffer 5, equal Buffer null
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund merkle-lib@2.0.10
cd "$folder"
seen=$(node - <<'END'
const { createHash } = require("crypto");
const merkle = require("merkle-lib");
const makeProof = require("merkle-lib/proof");
const hash = data => createHash("sha256").update(data).digest();
const hashes = ["21.5", "21.6", "21.7"].map(hash);
const tree = merkle(hashes, hash);
const read = leaf => makeProof(tree, leaf)?.length ?? null;
console.log(`same Buffer ${read(hashes[1])}, equal Buffer ${read(hash("21.6"))}`);
END
)
echo "$seen"
[ "$seen" = 'same Buffer 5, equal Buffer null' ]
