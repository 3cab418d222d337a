#!/usr/bin/env bash
# ntp-packet-parser 0.5.0, npm.
# Standard:  GNSS, satellites and time
# Guess:     A time server that is accurate to about a microsecond reports the precision -20, a power of two in seconds (RFC 5905, 7.3). Its delay of 1/64 second is also a number.
# Behavior:  The precision is read as the unsigned number 236, which means 10^71 seconds. The delay is returned as a date in 1900.
# Output:    236 1900-01-01T00:00:00.015Z
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ntp-packet-parser@0.5.0
cd "$folder"
seen=$(node - <<'END'
const { NtpPacketParser } = require("ntp-packet-parser");
const packet = Buffer.alloc(48);
packet.write("240106ec00000400", "hex");
const { precision, rootDelay } = NtpPacketParser.parse(packet);
console.log(precision, rootDelay.toISOString());
END
)
echo "$seen"
[ "$seen" = '236 1900-01-01T00:00:00.015Z' ]
