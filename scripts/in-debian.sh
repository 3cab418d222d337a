#!/usr/bin/env bash
# Runs a command as root in a temporary minimal Debian system. Requires root or sudo, and mmdebstrap.
#
#     in-debian.sh RELEASE COMMAND...        RELEASE: bookworm, trixie
#
# The repository is mounted read-only at /src, and a Rust toolchain is on the PATH. The network is shared with the host.
# MOUNTS lists additional read-only mounts (`/host:/guest ...`). PACKAGES lists additional packages, separated by
# commas.
set -euo pipefail
[ "$(id -u)" -eq 0 ] || exec sudo --preserve-env=MOUNTS,PACKAGES,PATH,HOME,XDG_CACHE_HOME "$0" "$@"
release=$1
shift
source=$(cd "$(dirname "$0")/.." && pwd)
toolchain=$(cd "$source" && rustc --print sysroot)
base=${XDG_CACHE_HOME:-$HOME/.cache}/pervade/debian/$release${PACKAGES:+,$PACKAGES}.tar

if [ ! -f "$base" ]; then
  mkdir -p "$(dirname "$base")"
  mmdebstrap --quiet --variant=apt ${PACKAGES:+--include="$PACKAGES"} "$release" "${base%.tar}.$$.tar" http://deb.debian.org/debian
  mv "${base%.tar}.$$.tar" "$base"
fi
root=$(mktemp -d)
# The mounts are in a separate namespace, so removing the directory cannot touch the host's files.
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
tar xf "$base" -C "$root"
cp /etc/resolv.conf "$root/etc/"
# This file is normally written by the installer, not by a package.
printf '127.0.0.1 localhost\n::1 localhost\n' > "$root/etc/hosts"
# Copy the host's extra CA certificates, in case it is behind a proxy.
mkdir -p "$root/usr/local/share/ca-certificates"
cp /usr/local/share/ca-certificates/*.crt "$root/usr/local/share/ca-certificates/" 2> /dev/null || true
# Do not start services when their packages are installed.
printf '#!/bin/sh\nexit 101\n' > "$root/usr/sbin/policy-rc.d" && chmod +x "$root/usr/sbin/policy-rc.d"
echo force-unsafe-io > "$root/etc/dpkg/dpkg.cfg.d/unsafe-io"

export root
unshare --mount --pid --fork --kill-child bash -euo pipefail -c '
  mount -t proc proc "$root/proc"
  mount --rbind /dev "$root/dev"
  for pair in $0; do
    mkdir -p "$root/${pair#*:}"
    mount --bind "${pair%%:*}" "$root/${pair#*:}"
    mount -o remount,bind,ro "$root/${pair#*:}"
  done
  exec chroot "$root" /usr/bin/env -i HOME=/root LANG=C.UTF-8 PATH=/opt/rust/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
' "$source:/src $toolchain:/opt/rust ${MOUNTS:-}" "$@" < /dev/null
