#!/usr/bin/env bash
# cayenne-lpp 1.0.2, npm.
# Standard:  LoRaWAN and Cayenne LPP
# Guess:     A tracker at El Alto airport can report its altitude of 4061.5 m, because Cayenne LPP encodes centimeters in three bytes, up to 83886 m.
# Behavior:  The encoder rejects altitudes above 3276.7 m, the limit of two bytes in tenths. The decoder accepts them.
# Output:    written RangeError, read 4061.5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund cayenne-lpp@1.0.2
cd "$folder"
seen=$(node - <<'END'
const { encoder, decoder } = require("cayenne-lpp");
const write = position => {
  try {
    return encoder.encodeGps(1, position).toString("hex");
  } catch (error) {
    return error.name;
  }
};
const [position] = decoder.decode(Buffer.from("0188fd7af3f5983d063286", "hex"));
console.log(`written ${write({ latitude: -16.5133, longitude: -68.1923, altitude: 4061.5 })}, read ${position.gps_1.altitude}`);
END
)
echo "$seen"
[ "$seen" = 'written RangeError, read 4061.5' ]
