#!/usr/bin/env bash
# ndef 0.2.0, npm.
# Standard:  NFC
# Guess:     The first byte of an NFC text record gives its encoding (NFC Forum, Text RTD): 02 is UTF-8 and 82 is UTF-16, each with a two-letter language code. Both texts here are "21".
# Behavior:  The encoding is ignored, so the UTF-16 text has a null character before each digit.
# Output:    02 "21", 82 "\u00002\u00001"
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ndef@0.2.0
cd "$folder"
seen=$(node - <<'END'
const { text } = require("ndef");
const sent = ["02" + "6465" + "3231", "82" + "6465" + "00320031"];
console.log(sent.map(hex => `${hex.slice(0, 2)} ${JSON.stringify(text.decodePayload(Buffer.from(hex, "hex")))}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '02 "21", 82 "\u00002\u00001"' ]
