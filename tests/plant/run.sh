#!/usr/bin/env bash
# Starts a simulated controller on 127.0.0.1, for the tests and the guides of the Modbus and OPC UA bindings.
#
#     run.sh pymodbus PORT      a cooler, over Modbus TCP
#     run.sh meters-MODE PORT   meters on a shared line; meters.py lists the modes
#     run.sh asyncua PORT       an oven, over OPC UA
#     run.sh node-opcua PORT    the same oven on another OPC UA stack
#     run.sh actuator ARGS      an actuator that logs its commands; see actuator.py
#     run.sh --install          only installs the servers
#
# The pinned packages are installed into $PERVADE_PLANT_DIR (default: ~/.cache/pervade/plant) on first use.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=${PERVADE_PLANT_DIR:-$HOME/.cache/pervade/plant}
mkdir -p "$cache"

# Tests start several servers at once, so each installation holds a lock.
install_python() (
  flock 9
  cmp --silent "$here/requirements.txt" "$cache/venv/.installed" && return
  rm -rf "$cache/venv"
  python3 -m venv "$cache/venv"
  "$cache/venv/bin/pip" install --quiet --disable-pip-version-check --requirement "$here/requirements.txt"
  cp "$here/requirements.txt" "$cache/venv/.installed"
) 9> "$cache/python.lock"

# node-opcua needs Node.js 22, which Debian lacks and npm provides.
install_javascript() (
  flock 9
  cmp --silent "$here/package-lock.json" "$cache/node_modules/.installed" && return
  cp "$here/package.json" "$here/package-lock.json" "$cache"
  (cd "$cache" && npm ci --silent --ignore-scripts)
  cp "$here/package-lock.json" "$cache/node_modules/.installed"
) 9> "$cache/javascript.lock"

case ${1:-} in
  --install) install_python; install_javascript ;;
  pymodbus) install_python; exec "$cache/venv/bin/python" "$here/cooler.py" "$2" ;;
  meters-*) install_python; exec "$cache/venv/bin/python" "$here/meters.py" "$2" "${1#meters-}" ;;
  asyncua) install_python; exec "$cache/venv/bin/python" "$here/oven.py" "$2" ;;
  actuator) install_python; exec "$cache/venv/bin/python" "$here/actuator.py" "${@:2}" ;;
  node-opcua) install_javascript; NODE_PATH=$cache/node_modules exec "$cache"/node_modules/node-linux-*/bin/node "$here/oven.cjs" "$2" "$cache/pki" ;;
  *) echo "usage: $0 (pymodbus | meters-MODE | asyncua | node-opcua) PORT" >&2 && exit 2 ;;
esac
