#!/usr/bin/env bash
# lwm2m-codec 0.1.1, npm.
# Standard:  SenML and LwM2M
# Guess:     The voltages of a device's power sources (/3/0/7) are TLV integers, like its free memory (/3/0/10), so 3800 is 0ed8.
# Behavior:  Numbers in resource instances are encoded and decoded as text. 3800 is written as 33383030, and a peer's valid 0001 and 0002 are read as control characters.
# Output:    c20a0ed8 8607440033383030 {"0":"\u0000\u0001","1":"\u0000\u0002"}
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund lwm2m-codec@0.1.1
cd "$folder"
seen=$(node - <<'END'
const { encode, decode } = require("lwm2m-codec");
const memory = encode("tlv", "/3/0/10", 3800), voltage = encode("tlv", "/3/0/7", { 0: 3800 });
const peer = Buffer.from("880708" + "42000001" + "42010002", "hex");
console.log(memory.toString("hex"), voltage.toString("hex"), JSON.stringify(decode("tlv", "/3/0/7", peer)));
END
)
echo "$seen"
[ "$seen" = 'c20a0ed8 8607440033383030 {"0":"\u0000\u0001","1":"\u0000\u0002"}' ]
