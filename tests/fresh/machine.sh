#!/usr/bin/env bash
# On a fresh machine, from `git clone` to a package that was installed and removed. `make test-fresh` runs it in minimal
# Debian roots; /pervade.git is what is cloned.
set -euo pipefail
step() {
  echo
  echo "=== $1 (after $((SECONDS / 60)) min)"
}

step 'what a clone needs'
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends git make curl > /dev/null
git clone --quiet /pervade.git /root/pervade
cd /root/pervade

step 'make devnet'
begun=$SECONDS
make devnet &
network=$!
trap 'kill "$network" 2> /dev/null || true; wait' EXIT
until curl --silent --fail --output /dev/null http://localhost:8545/ready; do
  kill -0 "$network" || { echo 'make devnet ended'; exit 1; }
  [ $((SECONDS - begun)) -lt 7200 ] || { echo 'no network after two hours'; exit 1; }
  sleep 1
done
# The first command of the README after `make devnet`.
awk '/^```sh,test/ { inside = 1; next } /^```/ { inside = 0 } inside' README.md > /tmp/transfer.sh
bash -euo pipefail /tmp/transfer.sh | tee /tmp/receipt
echo
grep -q '"status":"0x1"' /tmp/receipt
echo "a receipt after $((SECONDS - begun)) s"
# Make hands this signal on; Ctrl-C comes to all from the terminal.
kill -TERM "$network"
wait "$network" || true
# Only processes that have ended are counted.
echo 'processor time so far, of the shell and of all else:'
times
trap - EXIT

step 'make dist'
make dist
tar xf target/dist/*.tar.gz -C /tmp
stat -c '%s bytes' /tmp/pervade-*/pervade
! grep --quiet /root/ /tmp/pervade-*/pervade || { echo 'the program names folders of this machine'; exit 1; }

step 'the package'
tests/fresh/package.sh target/dist/*.deb
# Its keys and blocks have stayed.
rm -r /etc/pervade /var/lib/pervade
tests/fresh/services.sh target/dist/*.deb

step 'make test'
make test
