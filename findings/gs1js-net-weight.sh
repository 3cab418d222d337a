#!/usr/bin/env bash
# gs1js 0.0.2, npm.
# Standard:  GS1 and EPCIS
# Guess:     The label (01)09506000134352(3103)001500 has a weight of 1.500 kg under AI 3103, whose last digit gives the position of the decimal point.
# Behavior:  Every AI is assumed to have two digits. The weight appears under 31, and the decimal position becomes the start of the value, 03001500.
# Output:    01 09506000134352, 31 03001500
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund gs1js@0.0.2
cd "$folder"
seen=$(node - <<'END'
const { GS1Reader } = require("gs1js");
const label = new GS1Reader("01095060001343523103001500");
console.log(label.getApplicationIdentifiers().map(({ identifier, value }) => `${identifier} ${value}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '01 09506000134352, 31 03001500' ]
