#!/usr/bin/env bash
# merkle-tools 1.4.1, npm.
# Standard:  IPFS and Merkle trees
# Guess:     Adding a fourth reading to a tree of three gives the same root as building the tree from all four.
# Behavior:  A Bitcoin-style tree duplicates the last of an odd number of leaves, and the duplicate remains among the readings. The tree ends up with six leaves and a different root.
# Output:    makeTree 4 same, makeBTCTree 6 other
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund merkle-tools@1.4.1
cd "$folder"
seen=$(node - <<'END'
const MerkleTools = require("merkle-tools");
const readings = ["21.5", "21.6", "21.7", "21.8"];
function compare(make) {
  const grown = new MerkleTools(), whole = new MerkleTools();
  grown.addLeaves(readings.slice(0, 3), true);
  grown[make]();
  grown.addLeaf(readings[3], true);
  grown[make]();
  whole.addLeaves(readings, true);
  whole[make]();
  return `${make} ${grown.getLeafCount()} ${grown.getMerkleRoot().equals(whole.getMerkleRoot()) ? "same" : "other"}`;
}
console.log(["makeTree", "makeBTCTree"].map(compare).join(", "));
END
)
echo "$seen"
[ "$seen" = 'makeTree 4 same, makeBTCTree 6 other' ]
