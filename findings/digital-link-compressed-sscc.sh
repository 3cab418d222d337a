#!/usr/bin/env bash
# digital-link.js 1.4.3, npm.
# Standard:  GS1 and EPCIS
# Guess:     A GS1 Digital Link is unchanged after compression and decompression.
# Behavior:  Digits pass through floating point. A pallet's SSCC (AI 00) comes back with different last digits, and a serial number (AI 21) loses its leading zeros.
# Output:    00/395201200000000091 -> 00/395201200000000060, 21/007 -> 21/7
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund digital-link.js@1.4.3
cd "$folder"
seen=$(node - <<'END'
const { Utils } = require("digital-link.js");
const end = link => link.split("/").slice(-2).join("/");
const links = ["https://id.gs1.org/00/395201200000000091", "https://id.gs1.org/01/09506000134352/21/007"];
console.log(links.map(link => `${end(link)} -> ${end(Utils.decompressWebUri(Utils.compressWebUri(link)))}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '00/395201200000000091 -> 00/395201200000000060, 21/007 -> 21/7' ]
