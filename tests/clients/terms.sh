#!/usr/bin/env bash
# Tests the library and the templates in contracts/terms. It needs `run.sh --install`, but no node.
cd "$(dirname "$0")/terms" && . ../report.sh

expected() {
  node expected.mjs | diff test/Expected.sol -
}
step 'the expected amounts are those of the independent calculation' expected

tests() {
  ../node_modules/@foundry-rs/forge-*/bin/forge test --use ../solc.mjs
}
step 'terms pass their tests without a mock' tests

finish
