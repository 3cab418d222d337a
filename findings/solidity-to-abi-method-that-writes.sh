#!/usr/bin/env bash
# solidity-to-abi 1.0.4, npm.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     A contract method that stores a reading is marked as non-constant with the option { constant: false }.
# Behavior:  Every method is constant, regardless of the option. web3 0.20 relies on this flag and queries one node instead of sending a transaction, so nothing is stored.
# Output:    true true, false true
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund solidity-to-abi@1.0.4
cd "$folder"
seen=$(node - <<'END'
const solidityToABI = require("solidity-to-abi");
const read = constant => solidityToABI("store(int16 reading)", { constant }).constant;
console.log(`true ${read(true)}, false ${read(false)}`);
END
)
echo "$seen"
[ "$seen" = 'true true, false true' ]
