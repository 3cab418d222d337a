#!/usr/bin/env bash
# Compiles the JavaScript SDK, writes its npm package to DIRECTORY, and prints the package's path.
#
#     pack-javascript.sh DIRECTORY
#
# It builds in a copy of the sources, so concurrent runs do not interfere and no stale output is packaged.
set -euo pipefail
out=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tar --create --dereference --directory "$(dirname "$0")/../sdk/javascript" --exclude node_modules --exclude dist . |
  tar --extract --directory "$work"
cd "$work"
npm ci --loglevel error --include dev --ignore-scripts >&2
npm pack --silent --ignore-scripts=false >&2
cp ./*.tgz "$out"
echo "$out/$(basename ./*.tgz)"
