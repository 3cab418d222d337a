#!/usr/bin/env bash
# Tests the gateway of a fresh node with node-wot and wotpy things: wot.sh PERVADE_BINARY. `--install` only installs
# them.
set -euo pipefail
# Resolve the binary's path before changing directory.
[ ! -f "$1" ] || set -- "$(realpath "$1")"
cd "$(dirname "$0")"
venv=${PERVADE_CLIENTS_VENV:-$PWD/.venv}-wot

if ! cmp --silent wot/package-lock.json wot/node_modules/.installed; then
  (cd wot && npm ci --silent --ignore-scripts && cp package-lock.json node_modules/.installed)
fi
# wotpy requires older packages than the other clients.
if ! cmp --silent wot/requirements.txt "$venv/.installed"; then
  rm -rf "$venv"
  python3 -m venv "$venv"
  "$venv/bin/pip" install --quiet --requirement wot/requirements.txt
  cp wot/requirements.txt "$venv/.installed"
fi
[ "$1" != --install ] || exit 0
exec node wot/test.mjs "$1" "$venv/bin/python"
