#!/usr/bin/env bash
# epc-tds 1.4.1, npm.
# Standard:  GS1 and EPCIS
# Guess:     The serial number 32a/b, written as 32a%2Fb in a tag URI, is stored on the tag as five characters, as in GS1's example 3674257BF6B7A659B2C2BF1.
# Behavior:  All seven characters of the escaped form are stored, so a reader finds the serial number 32a%2Fb. The library decodes GS1's tag with an unescaped slash, which a tag URI may not contain.
# Output:    3674257BF6B7A659B2C295946C4 32a/b
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund epc-tds@1.4.1
cd "$folder"
seen=$(node - <<'END'
const tags = require("epc-tds");
const written = tags.fromTagURI("urn:epc:tag:sgtin-198:3.0614141.712345.32a%2Fb").toHexString();
const right = "3674257BF6B7A659B2C2BF1".padEnd(50, "0");
console.log(written.replace(/0+$/, ""), tags.valueOf(right).toTagURI().split(".").pop());
END
)
echo "$seen"
[ "$seen" = '3674257BF6B7A659B2C295946C4 32a/b' ]
