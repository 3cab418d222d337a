#!/usr/bin/env bash
# @aviarytech/did-peer 0.0.22, npm.
# Standard:  DID and Verifiable Credentials
# Guess:     A gateway's did:peer contains both of its keys, each after a period (Peer DID Method, method 2), and the library can parse its own output.
# Behavior:  A comma is also inserted between the keys, and the library rejects the result. A DID with one key is correct.
# Output:    one key read, two keys Error
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @aviarytech/did-peer@0.0.22
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { createNumAlgo2, resolve } from "@aviarytech/did-peer";
const key = publicKeyMultibase => ({ type: "Ed25519VerificationKey2020", publicKeyMultibase });
const keys = [key("z6MkqRYqQiSgvZQdnBytw86Qbs2ZWUkGv22od935YF4s8M7V"), key("z6MkpTHR8VNsBxYAAWHut2Geadd9jSwuBV8xRoAnwWsdvktH")];
const read = async keys => resolve(await createNumAlgo2(keys)).then(() => "read", error => error.name);
console.log(`one key ${await read(keys.slice(0, 1))}, two keys ${await read(keys)}`);
END
)
echo "$seen"
[ "$seen" = 'one key read, two keys Error' ]
