#!/usr/bin/env bash
# gs1-barcode-parser-mod 1.2.1, npm.
# Standard:  GS1 and EPCIS
# Guess:     A crate of apples harvested from 1 September to 8 October 2025 has both dates under AI 7007 (GS1 General Specifications, Harvest date).
# Behavior:  Only the first date is parsed. The second, 251008, is mistaken for the value 008 under AI 251 (reference to source).
# Output:    01 09506000134352, 7007 2025-09-01, 251 008
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund gs1-barcode-parser-mod@1.2.1
cd "$folder"
seen=$(node - <<'END'
const { parseBarcode } = require("gs1-barcode-parser-mod");
const fields = parseBarcode("01" + "09506000134352" + "7007" + "250901" + "251008").parsedCodeItems;
console.log(fields.map(field => `${field.ai} ${field.isoDate || field.data}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '01 09506000134352, 7007 2025-09-01, 251 008' ]
