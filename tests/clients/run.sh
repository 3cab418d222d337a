#!/usr/bin/env bash
# Runs unmodified clients against a fresh development node and prints `N passed, N failed`.
#
#     run.sh PERVADE_BINARY           starts `PERVADE_BINARY node --dev` on free ports
#     run.sh --url HTTP_URL WS_URL    uses a running node, which must have the development accounts
#     run.sh --install                only installs the clients
#
# The script first installs npm packages from package-lock.json, Python packages into the virtual environment
# $PERVADE_CLIENTS_VENV (default: .venv next to this file), and the SDKs from sdk/ into both.
set -euo pipefail
# Resolve the binary's path before changing directory.
[ ! -f "${1:-}" ] || set -- "$(realpath "$1")" "${@:2}"
cd "$(dirname "$0")"
venv=${PERVADE_CLIENTS_VENV:-$PWD/.venv}

# Compare lock files by content, because git does not preserve modification times.
install_javascript() {
  if ! cmp --silent package-lock.json node_modules/.installed; then
    npm ci --silent --ignore-scripts || npm ci --ignore-scripts
    cp package-lock.json node_modules/.installed
  fi
  # Install the SDK's package as users do, whenever its sources have changed.
  local sources package stamp=node_modules/pervade-client/.sources
  sources=$(cd ../../sdk/javascript && find src ./*.json -type f -exec sha256sum {} + | LC_ALL=C sort)
  if ! cmp --silent - "$stamp" <<< "$sources"; then
    package=$(../../scripts/pack-javascript.sh "$(mktemp -d)")
    # npm does not reinstall a package whose version is unchanged.
    rm -rf node_modules/pervade-client
    npm install --silent --no-save --ignore-scripts "$package"
    rm -r "$(dirname "$package")"
    echo "$sources" > "$stamp"
  fi
}

install_python() {
  if ! cat requirements.txt invoice-rules.txt | cmp --silent - "$venv/.installed"; then
    rm -rf "$venv"
    python3 -m venv "$venv"
    "$venv/bin/pip" install --quiet --requirement requirements.txt
    "$venv/bin/pip" install --quiet --no-deps --requirement invoice-rules.txt
    cat requirements.txt invoice-rules.txt > "$venv/.installed"
  fi
  local package=../../sdk/python
  if ! diff --recursive --brief --exclude __pycache__ "$package/pervade_client" "$venv"/lib/python3*/site-packages/pervade_client > /dev/null 2>&1; then
    "$venv/bin/pip" install --quiet --force-reinstall --no-deps "$package"
  fi
}

# Several test suites share the installation, so only one process may change it at a time.
exec 9< .
flock 9
install_python &
python=$!
install_javascript
wait "$python"
exec 9<&-
[ "${1:-}" != --install ] || exit 0
. ./driver.sh
setup "$@"
# Prepare a later client in the background at low priority.
(cd ../../sdk/c && exec nice cargo build --release --quiet) &
c=$!

client ethers node ethers.mjs "$http" "$ws"
client viem node viem.mjs "$http" "$ws"
client defaults node defaults.mjs "$http" "$ws"
client contracts node contracts.mjs "$http" "$ws"
client system node system.mjs "$http" "$ws"
client offers node offers.mjs "$http" "$ws" "$venv/bin/python"
client web3.js node web3js.mjs "$http" "$ws"
client safe node safe.mjs "$http" "$ws"
client web3.py "$venv/bin/python" web3py.py "$http" "$ws"
client pervade-client.js node javascript_package.mjs "$http" "$ws"
client agreements.js node javascript_agreements.mjs "$http" "$ws"
client pervade-client.py "$venv/bin/python" python_package.py "$http"
# This test starts its own network, because a development node produces no certificates.
[ "$1" = --url ] || client light ./light.sh "$1" "$venv/bin/python"
# The age benchmark must know every method, command and page. This check starts a node of its own.
[ "$1" = --url ] || client age-list "$venv/bin/python" ../age/bench.py "$1" --check
client cast ./cast.sh "$http" "$ws"
client curl ./curl.sh "$http" "$venv/bin/python"
wait "$c"
client c ../../sdk/c/check.sh "$http"
summarize
