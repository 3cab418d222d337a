#!/usr/bin/env bash
# Tests the steps from `git clone` to installing and removing the package on a fresh machine. `make test-fresh` runs
# this script in minimal Debian systems. It clones /pervade.git.
set -euo pipefail
step() {
  echo
  echo "=== $1 (after $((SECONDS / 60)) min)"
}

step 'clone the repository'
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends git make curl > /dev/null
git clone --quiet /pervade.git /root/pervade
cd /root/pervade

step 'make devnet'
started=$SECONDS
make devnet &
network=$!
trap 'kill "$network" 2> /dev/null || true; wait' EXIT
until curl --silent --fail --output /dev/null http://localhost:8545/ready; do
  kill -0 "$network" || { echo 'make devnet exited'; exit 1; }
  [ $((SECONDS - started)) -lt 7200 ] || { echo 'the network did not start within two hours'; exit 1; }
  sleep 1
done
# Run the README's example after `make devnet`.
awk '/^```sh,test$/ { inside = 1; next } /^```/ { inside = 0 } inside' README.md > /tmp/example.sh
bash -euo pipefail /tmp/example.sh | tee /tmp/example.log
grep -q '^due  *1800.00 EUR' /tmp/example.log
echo "received the first bill after $((SECONDS - started)) s"
# Make forwards SIGTERM to its child. (Ctrl-C needs no forwarding, because the terminal signals every process.)
kill -TERM "$network"
wait "$network" || true
# `times` counts only child processes that have exited.
echo 'CPU time so far, of the shell and of its children:'
times
trap - EXIT

step 'make dist'
make dist
tar xf target/dist/*.tar.gz -C /tmp
stat -c '%s bytes' /tmp/pervade-*/pervade

step 'test the package'
tests/fresh/package.sh target/dist/pervade_*.deb
# Removing the package leaves its keys and blocks in place.
rm -r /etc/pervade /var/lib/pervade
tests/fresh/services.sh target/dist/pervade_*.deb

step 'make test'
make test
