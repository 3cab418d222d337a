#!/usr/bin/env bash
# nfccard-tool 0.1.1, npm.
# Standard:  NFC
# Guess:     On an NFC tag, message lengths of 255 or more take three bytes (NFC Forum Type 2 Tag, TLV blocks). A text of 300 letters makes a message of 310 bytes, with the length ff0136.
# Behavior:  The length is always one byte, here 36, so a phone reads only the first 54 of the 310 bytes.
# Output:    200 letters 03cf, 300 letters 0336
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund nfccard-tool@0.1.1
cd "$folder"
seen=$(node - <<'END'
const tool = require("nfccard-tool");
tool.parseInfo(Buffer.from("00".repeat(12) + "e1103e00" + "0300fe00" + "00".repeat(8), "hex"));
function write(letters) {
  const note = { type: "text", language: "en", text: "a".repeat(letters) };
  return `${letters} letters ${tool.prepareBytesToWrite([note]).preparedData.toString("hex", 0, 2)}`;
}
console.log([200, 300].map(write).join(", "));
END
)
echo "$seen"
[ "$seen" = '200 letters 03cf, 300 letters 0336' ]
