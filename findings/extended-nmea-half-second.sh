#!/usr/bin/env bash
# extended-nmea 2.1.3, npm.
# Standard:  AIS and NMEA
# Guess:     The GPS time 123519.50 is half a second after 12:35:19, the same as 123519.500.
# Behavior:  The two digits are read as 50 milliseconds. A receiver with ten positions per second appears to send them all in the first tenth of a second.
# Output:    123519.500 -> 500 ms, 123519.50 -> 50 ms
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund extended-nmea@2.1.3
cd "$folder"
seen=$(node - <<'END'
const { Decoder, Helpers } = require("extended-nmea");
const read = time => `${time} -> ${Decoder.decode(`$GPGLL,5230.0,N,01330.0,E,${time},A`).time.milliseconds} ms`;
console.log(`${read("123519.500")}, ${read("123519.50")}`);
END
)
echo "$seen"
[ "$seen" = '123519.500 -> 500 ms, 123519.50 -> 50 ms' ]
