#!/usr/bin/env bash
# Tests sinks, exports and proof bundles against real servers and SDKs, and prints `N passed, N failed`.
#
#     run.sh PERVADE [TEST...]                 all tests or the named ones, including a short run of kills.py
#     run.sh PERVADE kills [--kills N ...]     kills sinks, the node and the targets under load
#     run.sh PERVADE bench [--messages N]      measures how fast the PostgreSQL sink catches up
#     run.sh PERVADE archive [--readings N]    checks pervade-archiver, which must be next to PERVADE
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
PERVADE_BIN=$(realpath "$1")
export PERVADE_BIN PYTHONPATH=$here/../kit
"$here/../clients/run.sh" --install
python=${PERVADE_CLIENTS_VENV:-$here/../clients/.venv}/bin/python
case ${2:-} in
  kills | bench) exec "$python" "$here/$2.py" "${@:3}" ;;
  archive)
    # The engines are too large for the environment that all tests share.
    engines=${XDG_CACHE_HOME:-$HOME/.cache}/pervade/engines-venv
    [ -x "$engines/bin/pip" ] || python3 -m venv "$engines"
    "$engines/bin/pip" install --quiet --no-compile --disable-pip-version-check duckdb==2.0.1 chdb==4.6.0 chdb-core==26.11.1
    exec "$python" "$here/archive.py" --engines "$engines/bin/python" "${@:3}"
    ;;
  # Calls have a low priority, so an unoptimized node on a busy machine can exceed the default limit.
  *) PERVADE_RPC_EVMTIMEOUT=60s exec "$python" "$here/main.py" "${@:2}" ;;
esac
