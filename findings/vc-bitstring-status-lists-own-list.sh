#!/usr/bin/env bash
# @4sure-tech/vc-bitstring-status-lists 0.1.0-unstable.1, npm.
# Standard:  DID and Verifiable Credentials
# Guess:     A sensor's unrevoked credential passes when the library checks it against a status list that the library created.
# Behavior:  The check requires a statusSize in the list. The standard uses this only for messages (W3C Bitstring Status List, 2.2), and the library never writes it, so every credential fails until it is added.
# Output:    as made false -1, with statusSize true 0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @4sure-tech/vc-bitstring-status-lists@0.1.0-unstable.1
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { createStatusListCredential, checkStatus } from "@4sure-tech/vc-bitstring-status-lists";
const id = "https://maker.example/status", statusPurpose = "revocation";
const list = await createStatusListCredential({ id, issuer: "https://maker.example", statusPurpose });
const credential = { credentialStatus: { type: "BitstringStatusListEntry", statusPurpose, statusListIndex: "7", statusListCredential: id } };
const check = async () => {
  const { verified, status } = await checkStatus({ credential, getStatusListCredential: async () => list });
  return `${verified} ${status}`;
};
const asMade = await check();
list.credentialSubject.statusSize = 1;
console.log(`as made ${asMade}, with statusSize ${await check()}`);
END
)
echo "$seen"
[ "$seen" = 'as made false -1, with statusSize true 0' ]
