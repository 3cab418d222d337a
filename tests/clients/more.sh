#!/usr/bin/env bash
# Tests clients with large installations or long compilations against a fresh development node, in the same way as run.sh.
#
#     more.sh PERVADE_BINARY [NAME...]    runs forge, hardhat, wot, ape, vyper, ponder or traces (1,000 blocks compared
#                                         with anvil); default: all
#     more.sh --install                   only installs these clients and those of run.sh
#
# The installation takes about 1 GB and uses lock files. Set OTTERSCAN to the directory with Otterscan's files to test
# it too.
set -euo pipefail
# Resolve the binary's path before changing directory.
[ ! -f "${1:-}" ] || set -- "$(realpath "$1")" "${@:2}"
cd "$(dirname "$0")"
venv=${PERVADE_CLIENTS_VENV:-$PWD/.venv}-ape
indexer=../../contracts/examples/indexer

./run.sh --install
./hardhat.sh --install
./wot.sh --install
retry_once() { "$@" || { sleep 10; "$@"; }; }
if ! cmp --silent "$indexer/package-lock.json" "$indexer/node_modules/.installed"; then
  (cd "$indexer" && retry_once npm ci --silent --ignore-scripts && cp package-lock.json node_modules/.installed)
fi
if ! cmp --silent ape/requirements.txt "$venv/.installed"; then
  rm -rf "$venv"
  python3 -m venv "$venv"
  retry_once "$venv/bin/pip" install --quiet --no-deps --requirement ape/requirements.txt
  cp ape/requirements.txt "$venv/.installed"
fi

[ "${1:-}" != --install ] || exit 0
names=" ${*:2} "
wanted() { [[ $names == "  " || $names == *" $1 "* ]]; }

. ./driver.sh
setup "$1"
# This test runs first, because it needs an empty chain.
! wanted traces || CLIENT_S_MAX=1800 client traces node traces.mjs "$http" "$ws" "$(../install-anvil.sh)" "${TRACED_BLOCKS:-1000}"
[ -z "${OTTERSCAN:-}" ] || client otterscan node otterscan.mjs "$http" "$ws" "$OTTERSCAN"
if wanted forge; then
  # Foundry replays the blocks of this client.
  block_number() { node_modules/@foundry-rs/cast-*/bin/cast block-number --rpc-url "$http"; }
  before_contracts=$(block_number)
  client contracts node contracts.mjs "$http" "$ws"
  client forge ./forge.sh "$http" "$before_contracts" "$(block_number)"
  client terms ./terms.sh
fi
! wanted hardhat || client hardhat ./hardhat.sh "$http" "$1"
# This test starts its own node, because the gateway must be allowed to reach the things.
! wanted wot || client wot ./wot.sh "$1"
! wanted ape || client ape ./ape.sh "$http" "$venv"
! wanted vyper || client vyper "${venv%-ape}/bin/python" vyper_contract.py "$http" "$venv/bin/vyper"
! wanted ponder || client ponder node ponder.mjs "$http" "$ws"
summarize
