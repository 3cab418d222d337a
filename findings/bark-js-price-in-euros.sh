#!/usr/bin/env bash
# bark-js 1.2.1, npm.
# Standard:  GS1 and EPCIS
# Guess:     The GS1 price with currency (3912)9781099 is 10.99 euros, because the first three digits, 978, are the currency code.
# Behavior:  The currency code is parsed as part of the price. A price without a currency, (3922)1099, is parsed correctly.
# Output:    3922 10.99, 3912 97810.99
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund bark-js@1.2.1
cd "$folder"
seen=$(node - <<'END'
const bark = require("bark-js");
const prices = ["39221099", "39129781099"].map(price => bark(`0109521234543213${price}`).elements[1]);
console.log(prices.map(price => `${price.ai} ${price.value}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '3922 10.99, 3912 97810.99' ]
