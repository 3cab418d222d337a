#!/usr/bin/env bash
# @digitalbazaar/did-method-jwk 2.0.0, npm.
# Standard:  DID and Verifiable Credentials
# Guess:     A sensor's did:jwk has one key, and the library returns it when asked for the key that signs readings (assertionMethod).
# Behavior:  The document lists the key, but the lookup rejects every match. It reports that no such key exists, for any key and purpose.
# Output:    in the document #0, found Error
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @digitalbazaar/did-method-jwk@2.0.0
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { driver } from "@digitalbazaar/did-method-jwk";
import { generateKeyPairSync } from "node:crypto";
const jwk = generateKeyPairSync("ed25519").publicKey.export({ format: "jwk" });
const library = driver(), purpose = "assertionMethod";
const { didDocument } = await library.fromJwk({ jwk });
let found;
try { found = library.publicMethodFor({ didDocument, purpose }).id; } catch (error) { found = error.name; }
console.log(`in the document #${didDocument[purpose][0].split("#")[1]}, found ${found}`);
END
)
echo "$seen"
[ "$seen" = 'in the document #0, found Error' ]
