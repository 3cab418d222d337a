#!/usr/bin/env bash
# Runs a command as root in a minimal Debian, which is gone afterwards; needs root, or sudo, and mmdebstrap.
#
#   in-debian.sh RELEASE COMMAND...        RELEASE: bookworm, trixie
#
# The command finds this repository at /src and a Rust toolchain in its PATH, both read-only, and nothing else of this
# machine but its network. MOUNTS names more folders: `/here:/there ...`, read-only as well. PACKAGES names more
# packages, with commas between them.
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
# Mounts are in a namespace of their own, so that the folder holds nothing of this machine when it is removed.
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
tar xf "$base" -C "$root"
cp /etc/resolv.conf "$root/etc/"
# An installer writes it, and no package.
printf '127.0.0.1 localhost\n::1 localhost\n' > "$root/etc/hosts"
# Certificates that this machine trusts beside Debian's: it may be behind a proxy.
mkdir -p "$root/usr/local/share/ca-certificates"
cp /usr/local/share/ca-certificates/*.crt "$root/usr/local/share/ca-certificates/" 2> /dev/null || true
# No service is started by its installation.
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
