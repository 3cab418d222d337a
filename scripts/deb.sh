#!/usr/bin/env bash
# Makes the Debian package of a binary.
#
#   deb.sh BINARY VERSION FOLDER [COMPRESSION]
set -euo pipefail
binary=$(realpath "$1") version=$2 out=$(realpath "$3") compression=${4:-xz}
cd "$(dirname "$0")/.."
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

root=$work/root
install -D "$binary" "$root/usr/bin/pervade"
install -D -m 644 -t "$root/usr/lib/systemd/system" packaging/pervade.service packaging/pervade-signer.service
"$binary" completions bash | install -D -m 644 /dev/stdin "$root/usr/share/bash-completion/completions/pervade"
"$binary" completions zsh | install -D -m 644 /dev/stdin "$root/usr/share/zsh/vendor-completions/_pervade"
"$binary" completions fish | install -D -m 644 /dev/stdin "$root/usr/share/fish/vendor_completions.d/pervade.fish"
"$binary" man "$work/man" > /dev/null
install -D -m 644 -t "$root/usr/share/man/man1" "$work"/man/*
install -D -m 644 -t "$root/usr/share/doc/pervade/monitoring" monitoring/*
install -D -m 644 LICENSE "$root/usr/share/doc/pervade/copyright"
install -D -m 644 CHANGELOG.md "$root/usr/share/doc/pervade/changelog"
gzip -9 --no-name "$root"/usr/share/man/man1/* "$root/usr/share/doc/pervade/changelog"
mkdir -p "$root/DEBIAN" "$work/debian"
(cd "$root" && find usr -type f | sort | xargs md5sum > DEBIAN/md5sums)
# dpkg-shlibdeps wants to stand beside a source package.
printf 'Source: pervade\n\nPackage: pervade\nArchitecture: any\n' > "$work/debian/control"
size_kib=$(find "$root/usr" -type f -printf '%s\n' | awk '{ kib += int(($1 + 1023) / 1024) } END { print kib }')
libraries=$(cd "$work" && dpkg-shlibdeps -O "$root/usr/bin/pervade" | sed -n 's/^shlibs:Depends=//p')
# To Debian 1.0.0-rc.1 is newer than 1.0.0, and 1.0.0~rc.1 is older.
sed "s/@VERSION@/${version/-/\~}/; s/@ARCHITECTURE@/$(dpkg --print-architecture)/; s/@KIB@/$size_kib/; s/@LIBRARIES@/$libraries/" \
  packaging/debian/control > "$root/DEBIAN/control"
install packaging/debian/{postinst,prerm,postrm} "$root/DEBIAN/"
# Ubuntu's would compress it otherwise.
dpkg-deb --root-owner-group -Z"$compression" --build "$root" "$out" > /dev/null
