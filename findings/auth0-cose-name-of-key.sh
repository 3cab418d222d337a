#!/usr/bin/env bash
# @auth0/cose 1.0.2, npm.
# Standard:  COSE
# Guess:     The JWK key ID (kid) s1 becomes the bytes 02 42 7331 in a COSE key, because a COSE kid is a byte string (RFC 9052, 7.1).
# Behavior:  The ID is written as a text string, 02 62 7331, and a peer's byte string is read as base64, czE. The two sides have different IDs for one key.
# Output:    written 02627331, read czE
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @auth0/cose@1.0.2
cd "$folder"
seen=$(node - <<'END'
const { COSEKey } = require("@auth0/cose");
const written = Buffer.from(COSEKey.fromJWK({ kid: "s1" }).encode()).toString("hex").slice(-8);
const read = COSEKey.import(Buffer.from("a201040242" + "7331", "hex")).toJWK().kid;
console.log(`written ${written}, read ${read}`);
END
)
echo "$seen"
[ "$seen" = 'written 02627331, read czE' ]
