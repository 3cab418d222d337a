#!/usr/bin/env bash
# Runs the tutorial docs/tutorials/deploy-a-consortium.md on Debian hosts in namespaces. Requires root.
#
#     run.sh PERVADE                Start the hosts with the binary PERVADE, and upgrade them to a second package of it.
#     run.sh PERVADE OLD REVISION   Start with the binary OLD, and with the package and tutorial of its Git revision.
#     run.sh --prepare              Only download the hosts' operating system.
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
first=$root
if [ $# -gt 1 ]; then
  : "${3:?the Git revision of OLD}"
  first=$work/old
  mkdir "$first"
  git -C "$root" archive "$3" CHANGELOG.md deploy docs scripts tests/fresh tests/operators | tar x -C "$first"
  cp "$root/rust-toolchain.toml" "$first"
fi
package() { # BINARY VERSION SOURCES
  strip -o "$work/pervade" "$1"
  "$3/scripts/deb.sh" "$work/pervade" "$2" "$work" none
}
package "${2:-$1}" 1 "$first"
package "$1" 2 "$root"
# Keep the hosts' disks in memory, because deleting six systems from a real disk can take longer than the test.
mkdir "$work/disks"
MOUNTS=$work:/packages TMPDIR=$work/disks unshare --mount sh -ec 'mount -t tmpfs tmpfs "$TMPDIR"; exec "$@"' sh \
  "$first/scripts/in-debian.sh" "$release" timeout 15m unshare --net /src/tests/operators/walk-through.sh
