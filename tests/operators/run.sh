#!/usr/bin/env bash
# Runs the tutorial docs/operate/deploy-a-consortium.md on Debian hosts in namespaces. Requires root.
#
#     run.sh PERVADE     Start the hosts with the binary PERVADE, and upgrade them to a second package of it.
#     run.sh --prepare   Only download the hosts' operating system.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
if ! unshare --mount --pid --net --cgroup --fork sh -ec \
  'mount -t cgroup2 cgroup2 /mnt; test -w /mnt; ip link add type bridge; ip link add type veth' 2> /dev/null; then
  echo 'skipped: cannot create namespaces on this machine'
  exit
fi
# The hosts' C library must not be older than the one that the binary was built with.
release=trixie
! grep -qs '^12\.' /etc/debian_version || release=bookworm
export PACKAGES=systemd,openssh-server,iproute2,ca-certificates,jq
[ "${1:?the binary, or --prepare}" != --prepare ] || exec "$root/scripts/in-debian.sh" "$release" true

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
strip -o "$work/pervade" "$1"
strip -o "$work/pervade-archiver" "$(dirname "$1")/pervade-archiver"
for version in 1 2; do "$root/scripts/deb.sh" "$work/pervade" "$version" "$work" none; done
# Keep the hosts' disks in memory, because deleting six systems from a real disk can take longer than the test.
mkdir "$work/disks"
MOUNTS=$work:/packages TMPDIR=$work/disks unshare --mount sh -ec 'mount -t tmpfs tmpfs "$TMPDIR"; exec "$@"' sh \
  "$root/scripts/in-debian.sh" "$release" timeout 15m unshare --net /src/tests/operators/walk-through.sh
