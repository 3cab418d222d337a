#!/usr/bin/env bash
# eth-url-parser 1.0.4, npm.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     Numbers in a payment link may have an exponent (ERC-681), so both value=1.5e15 and gasPrice=1.5e9 are parsed as whole wei.
# Behavior:  The value is expanded, but the gas price remains 1.5e9, which BigInt rejects.
# Output:    value 1500000000000000, gasPrice 1.5e9
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund eth-url-parser@1.0.4
cd "$folder"
seen=$(node - <<'END'
const { parse } = require("eth-url-parser");
const { parameters } = parse(`ethereum:0x${"12".repeat(20)}?value=1.5e15&gasPrice=1.5e9`);
console.log(Object.entries(parameters).map(entry => entry.join(" ")).join(", "));
END
)
echo "$seen"
[ "$seen" = 'value 1500000000000000, gasPrice 1.5e9' ]
