#!/usr/bin/env bash
# borc 3.0.0, npm.
# Standard:  CBOR and CDDL
# Guess:     A time with milliseconds survives a round trip, because borc reads the fractional seconds that other encoders write.
# Behavior:  borc rounds to whole seconds when it writes. Two readings 400 ms apart get the same time, which is later than both.
# Output:    .500 -> :21.000, .900 -> :21.000, from others .500
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund borc@3.0.0
cd "$folder"
seen=$(node - <<'END'
const { decode, encode } = require("borc");
const back = milliseconds => decode(encode(new Date(1700000000000 + milliseconds))).toISOString().slice(16, 23);
const other = decode(Buffer.from("c1fb41d954fc40200000", "hex"));
console.log(`.500 -> ${back(500)}, .900 -> ${back(900)}, from others .${other.getMilliseconds()}`);
END
)
echo "$seen"
[ "$seen" = '.500 -> :21.000, .900 -> :21.000, from others .500' ]
