#!/usr/bin/env bash
# node-bacnet 0.2.4, npm.
# Standard:  KNX and BACnet
# Guess:     BACnet encodes Thursday, 24 January 1991 as 5b011804, as in the standard's own example (ASHRAE 135, 20.2.12).
# Behavior:  Months are counted from 0, as in JavaScript. Every date that is sent or received is off by a month, and January gets no valid month.
# Output:    written 5b001804, read 1991-02-24
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund node-bacnet@0.2.4
cd "$folder"
seen=$(node - <<'END'
const { decodeDate, encodeApplicationDate } = require("node-bacnet/lib/asn1");
const message = { buffer: Buffer.alloc(5), offset: 0 };
encodeApplicationDate(message, new Date(1991, 0, 24));
const read = decodeDate(Buffer.from("5b011804", "hex"), 0).value;
const digits = number => String(number).padStart(2, "0");
console.log(`written ${message.buffer.toString("hex", 1)}, read ${read.getFullYear()}-${digits(read.getMonth() + 1)}-${digits(read.getDate())}`);
END
)
echo "$seen"
[ "$seen" = 'written 5b001804, read 1991-02-24' ]
