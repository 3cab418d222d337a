#!/usr/bin/env bash
# Tests Ape with default settings against a development node: ape.sh HTTP_URL VIRTUAL_ENVIRONMENT
cd "$(dirname "$0")/ape" && . ../report.sh
url=$1 ape=$2/bin/ape
# Use a fresh data directory, because Ape caches contracts by address and development chains reuse addresses.
APE_DATA_FOLDER=$(mktemp -d)
export APE_DATA_FOLDER
trap 'rm -rf "$APE_DATA_FOLDER"' EXIT

# Give Ape compiled artifacts, because its Solidity plugin would download a compiler.
compiles() {
  mkdir -p contracts
  cp ../../contracts/Token.json contracts
  node --input-type=module --eval '
    import { writeFileSync } from "node:fs";
    import { compile } from "../solidity.mjs";
    const { abi, bytecode } = compile(new URL("../../../contracts/", import.meta.url), "examples/MyContractDB.sol");
    writeFileSync("contracts/MyContractDB.json", JSON.stringify({ abi, bytecode }));'
  "$ape" compile
}
step 'compiles' compiles

tests() { "$ape" test --network "$url"; }
step 'runs tests against the node, including call traces' tests

finish
