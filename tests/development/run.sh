#!/usr/bin/env bash
# Tests what development networks can do as they start, and prints `N passed, N failed`.
#
#     run.sh PERVADE networks    REST requests, ports and skipped time, on `--dev` and the devnet
#     run.sh PERVADE kubo        reads of IPFS files from kubo. The last line is `skipped: REASON` if there is no kubo.
#     run.sh --install           only installs kubo from conda-forge, which needs micromamba, and prints its path
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
version=0.40.1
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/pervade/kubo-$version

install_kubo() {
  [ ! -x "$prefix/bin/ipfs" ] || return 0
  command -v micromamba > /dev/null || { echo 'skipped: installing kubo needs micromamba'; exit; }
  if ! timeout 10m micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "kubo=$version"; then
    rm -rf "$prefix"
    echo 'skipped: micromamba cannot install kubo'
    exit
  fi
}

[ "${2:-}" = networks ] || install_kubo
[ "$1" != --install ] || { echo "$prefix/bin/ipfs"; exit; }
PERVADE_BIN=$(realpath "$1")
export PERVADE_BIN KUBO=$prefix/bin/ipfs PYTHONPATH=$here/../kit:$here/../sinks
"$here/../clients/run.sh" --install
exec "${PERVADE_CLIENTS_VENV:-$here/../clients/.venv}/bin/python" "$here/main.py" "$2"
