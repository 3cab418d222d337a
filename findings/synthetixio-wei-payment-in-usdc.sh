#!/usr/bin/env bash
# @synthetixio/wei 2.74.4, npm.
# Standard:  Ethereum (ABI, EIP-712, RLP)
# Guess:     A payment of 1.5 is still 1.5 after scale converts it from ether's 18 decimals to USDC's 6.
# Behavior:  The digits are scaled to 6 decimals but still interpreted as 18, which gives 0.0000000000015. Scaling from 6 to 18 is correct.
# Output:    6 to 18: 1.5, 18 to 6: 0.0000000000015
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @synthetixio/wei@2.74.4
cd "$folder"
seen=$(node - <<'END'
const { wei } = require("@synthetixio/wei");
const show = payment => payment.toString().replace(/0+$/, "");
console.log(`6 to 18: ${show(wei("1.5", 6).scale(18))}, 18 to 6: ${show(wei("1.5", 18).scale(6))}`);
END
)
echo "$seen"
[ "$seen" = '6 to 18: 1.5, 18 to 6: 0.0000000000015' ]
