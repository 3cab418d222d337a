#!/usr/bin/env bash
# Runs unmodified clients against a fresh development node and prints `N passed, N failed`.
#
#   run.sh PERVADE_BINARY            starts `PERVADE_BINARY node --dev` on free ports
#   run.sh --url HTTP_URL WS_URL     uses a node that runs already (its accounts must be the development ones)
#   run.sh --install                 installs the clients, and runs none
#
# Installs the clients first: npm packages from package-lock.json, Python packages into a virtual environment in
# $PERVADE_CLIENTS_VENV (default: .venv beside this file), and this repository's own packages (clients/) into both.
set -euo pipefail
# The program is named from where the caller is.
[ ! -f "${1:-}" ] || set -- "$(realpath "$1")" "${@:2}"
cd "$(dirname "$0")"
venv=${PERVADE_CLIENTS_VENV:-$PWD/.venv}

# Installed is what the same lists installed before: git sets times as it likes.
install_javascript() {
  if ! cmp --silent package-lock.json node_modules/.installed; then
    npm ci --silent --ignore-scripts || npm ci --ignore-scripts
    cp package-lock.json node_modules/.installed
  fi
  # As its users install it, whenever its files have changed.
  local package=../../clients/javascript
  if ! diff --recursive --brief "$package/dist" node_modules/pervade-client/dist > /dev/null 2>&1; then
    # npm keeps a copy of the same version.
    rm -rf node_modules/pervade-client
    npm install --silent --no-save --ignore-scripts --install-links "$package"
  fi
}

install_python() {
  if ! cmp --silent requirements.txt "$venv/.installed"; then
    rm -rf "$venv"
    python3 -m venv "$venv"
    "$venv/bin/pip" install --quiet --requirement requirements.txt
    cp requirements.txt "$venv/.installed"
  fi
  local package=../../clients/python
  if ! diff --recursive --brief --exclude __pycache__ "$package/pervade_client" "$venv"/lib/python3*/site-packages/pervade_client > /dev/null 2>&1; then
    "$venv/bin/pip" install --quiet --force-reinstall --no-deps "$package"
  fi
}

install_python &
python=$!
install_javascript
wait "$python"
[ "${1:-}" != --install ] || exit 0
. ./driver.sh
begin "$@"
# Made ready meanwhile, with what the clients leave of the processors.
(cd ../../clients/c && exec nice cargo build --release --quiet) &
c=$!
nice ./hardhat.sh --install &
hardhat=$!
nice ./wot.sh --install &
wot=$!

client ethers node ethers.mjs "$http" "$ws"
client viem node viem.mjs "$http" "$ws"
client defaults node defaults.mjs "$http" "$ws"
client contracts node contracts.mjs "$http" "$ws"
client system node system.mjs "$http" "$ws"
client web3.js node web3js.mjs "$http" "$ws"
client safe node safe.mjs "$http" "$ws"
client web3.py "$venv/bin/python" web3py.py "$http" "$ws"
client pervade-client.js node javascript_package.mjs "$http" "$ws"
client pervade-client.py "$venv/bin/python" python_package.py "$http"
# On a network of its own: a development node has no certificates.
[ "$1" = --url ] || client light ./light.sh "$1" "$venv/bin/python"
client cast ./cast.sh "$http" "$ws"
client curl ./curl.sh "$http" "$venv/bin/python"
client forge ./forge.sh "$http"
wait "$hardhat"
client hardhat ./hardhat.sh "$http"
wait "$c"
client c ../../clients/c/check.sh "$http"
wait "$wot"
# Its node is its own: the gateway in it must know where the things are.
[ "$1" = --url ] || client wot ./wot.sh "$1"
end
