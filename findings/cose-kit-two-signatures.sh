#!/usr/bin/env bash
# cose-kit 1.7.1 and cbor-x 1.6.0, npm.
# Standard:  COSE
# Guess:     A COSE message with two signatures (COSE_Sign) encodes each signature's protected headers as a byte string, like its own (RFC 9052, 3 and 4.1).
# Behavior:  coseMultiSign writes the signatures' headers as a plain CBOR map, which RFC 9052 does not allow.
# Output:    message bytes, signatures map map
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund cose-kit@1.7.1 cbor-x@1.6.0
cd "$folder"
cat >sign.js <<'END'
const { generateKeyPairSync } = require("node:crypto");
const { coseMultiSign } = require("cose-kit");
const { Decoder } = require("cbor-x");
const signer = () => ({ key: generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey, protectedHeaders: { alg: "ES256" } });
const kind = headers => headers instanceof Map ? "map" : "bytes";
coseMultiSign({ ctyp: 0 }, {}, Buffer.from("21.5"), [signer(), signer()]).then(message => {
  const withoutTag = message.subarray(2);
  const [headers, , , signatures] = new Decoder({ mapsAsObjects: false }).decode(withoutTag);
  console.log(`message ${kind(headers)}, signatures ${signatures.map(([headers]) => kind(headers)).join(" ")}`);
});
END
seen=$(node sign.js)
echo "$seen"
[ "$seen" = 'message bytes, signatures map map' ]
