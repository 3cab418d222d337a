#!/usr/bin/env bash
# ais-stream-decoder 2.1.2, npm.
# Standard:  AIS and NMEA
# Guess:     A ship's name and destination span two AIS sentences that share a sequence number (IEC 61162-1, VDM). Two ships are both decoded even if their sentences are interleaved.
# Behavior:  The sequence number is ignored. If the sentences are interleaved, both ships are lost.
# Output:    in turn ANNA BERTA, mixed none
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ais-stream-decoder@2.1.2
cd "$folder"
seen=$(node - <<'END'
const AisDecoder = require("ais-stream-decoder").default;
const anna = ["!AIVDM,2,1,1,A,539>JjP00000@7340004pp400000000000000016<PD885j<N?R0C@UDQh0,0*61", "!AIVDM,2,2,1,A,000000000000,2*15"];
const berta = ["!AIVDM,2,1,2,A,539>Jm000000@;380008E9@40000000000000016<PD885j<N?PTQCACP00,0*38", "!AIVDM,2,2,2,A,000000000000,2*16"];
async function names(sentences) {
  const decoder = new AisDecoder({ silent: true }), seen = [];
  decoder.on("data", ship => seen.push(JSON.parse(ship).name));
  sentences.forEach(sentence => decoder.write(sentence));
  decoder.end();
  await new Promise(done => decoder.on("end", done));
  return seen.join(" ") || "none";
}
names([...anna, ...berta]).then(async inTurn =>
  console.log(`in turn ${inTurn}, mixed ${await names([anna[0], berta[0], anna[1], berta[1]])}`));
END
)
echo "$seen"
[ "$seen" = 'in turn ANNA BERTA, mixed none' ]
