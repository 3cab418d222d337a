#!/usr/bin/env bash
# cose-to-jwk 1.1.0 and jose 6.2.19, npm.
# Standard:  COSE
# Guess:     A COSE key for ECDSA with SHA-256 (algorithm -7) becomes a JWK with the algorithm ES256 (RFC 7518, 3.1), which jose can import.
# Behavior:  The algorithm gets the unregistered name ECDSA_w_SHA256, so jose rejects the key. jose accepts it with ES256.
# Output:    ECDSA_w_SHA256 JOSENotSupported, ES256 taken
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund cose-to-jwk@1.1.0 jose@6.2.19
cat >"$folder/key.mjs" <<'END'
import { generateKeyPairSync } from "node:crypto";
import cbor from "cbor";
import coseToJwk from "cose-to-jwk";
import { importJWK } from "jose";
const { x, y } = generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey.export({ format: "jwk" });
const bytes = text => Buffer.from(text, "base64url");
const key = coseToJwk(cbor.encode(new Map([[1, 2], [3, -7], [-1, 1], [-2, bytes(x)], [-3, bytes(y)]])));
const answer = jwk => importJWK(jwk).then(() => `${jwk.alg} taken`, error => `${jwk.alg} ${error.constructor.name}`);
console.log(`${await answer(key)}, ${await answer({ ...key, alg: "ES256" })}`);
END
seen=$(node "$folder/key.mjs")
echo "$seen"
[ "$seen" = 'ECDSA_w_SHA256 JOSENotSupported, ES256 taken' ]
