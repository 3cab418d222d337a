#!/usr/bin/env bash
# nmea-simple 3.3.0, npm.
# Standard:  AIS and NMEA
# Guess:     The position 5230,N,01330,E is 52.5 N, 13.5 E, the same as 5230.0,N,01330.0,E, because the decimal point and fraction are optional in NMEA 0183.
# Behavior:  Without a decimal point, both coordinates are 0, which is in the Gulf of Guinea. The fix is still considered valid.
# Output:    5230.0 -> 52.5 13.5 valid, 5230 -> 0 0 valid
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund nmea-simple@3.3.0
cd "$folder"
seen=$(node - <<'END'
const { appendChecksumFooter } = require("nmea-simple/dist/helpers");
const { parseNmeaSentence } = require("nmea-simple");
const read = (latitude, longitude) => {
  const line = appendChecksumFooter(`$GPGLL,${latitude},N,${longitude},E,123519,A`);
  const position = parseNmeaSentence(line);
  return `${latitude} -> ${position.latitude} ${position.longitude} ${position.status}`;
};
console.log(`${read("5230.0", "01330.0")}, ${read("5230", "01330")}`);
END
)
echo "$seen"
[ "$seen" = '5230.0 -> 52.5 13.5 valid, 5230 -> 0 0 valid' ]
