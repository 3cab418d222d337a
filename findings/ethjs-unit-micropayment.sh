#!/usr/bin/env bash
# ethjs-unit 0.1.6, npm.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     A sensor reading priced at 0.0000001 ether costs 100000000000 wei, and one priced at 0.000001 ether costs ten times as much.
# Behavior:  JavaScript formats the smaller number as 1e-7, and the characters e and - are treated as digits. The result is 2377 ether.
# Output:    0.000001 -> 1000000000000, 0.0000001 -> 2377000000000000000000
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ethjs-unit@0.1.6
cd "$folder"
seen=$(node - <<'END'
const { toWei } = require("ethjs-unit");
console.log([0.000001, 0.0000001].map(price => `${price.toFixed(7).replace(/0$/, "")} -> ${toWei(price, "ether")}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '0.000001 -> 1000000000000, 0.0000001 -> 2377000000000000000000' ]
