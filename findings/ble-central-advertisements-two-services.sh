#!/usr/bin/env bash
# ble-central-advertisements 1.1.0, npm.
# Standard:  Bluetooth Low Energy
# Guess:     A sensor that advertises its temperature (service 181a) and its battery (service 180f) has both in the result, because service data may repeat (Bluetooth Core Specification Supplement, part A, 1).
# Behavior:  Only the last service data is kept, so the temperature is lost.
# Output:    0f1864
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ble-central-advertisements@1.1.0
cd "$folder"
seen=$(node - <<'END'
const { AdvertisementDecoder } = require("ble-central-advertisements");
const temperature = "05161a186608", battery = "04160f1864";
const { buffer } = Uint8Array.from(Buffer.from(temperature + battery, "hex"));
const { gap } = new AdvertisementDecoder().decode(buffer);
console.log(Buffer.from(gap.serviceDataUuid16Bit).toString("hex"));
END
)
echo "$seen"
[ "$seen" = '0f1864' ]
