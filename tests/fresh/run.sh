#!/usr/bin/env bash
# Runs a new user's steps on fresh Debian systems. It takes about an hour, and ports 8545 to 8548 must be free.
#
#     run.sh [RELEASE...]    (default: bookworm trixie)
set -euo pipefail
cd "$(dirname "$0")/../.."
[ $# -gt 0 ] || set -- bookworm trixie
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git clone --quiet --bare . "$work/pervade.git"
for release; do
  echo "##### Debian $release"
  MOUNTS="$work/pervade.git:/pervade.git" scripts/in-debian.sh "$release" /src/tests/fresh/machine.sh
done
