#!/usr/bin/env bash
# Builds the Debian package for a binary: pervade-gateway if it has that name, and otherwise pervade, which also
# takes pervade-archiver from the same directory.
#
#     deb.sh BINARY VERSION DIR [COMPRESSION]
#
# DEBEMAIL is the maintainer's address. NOTICES is a file with the third-party licenses. DEB_HOST_ARCH is the
# architecture of a cross-compiled gateway.
set -euo pipefail
binary=$(realpath "$1") version=$2 out=$(realpath "$3") compression=${4:-xz}
cd "$(dirname "$0")/.."
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

root=$work/root
if [ "${binary##*/}" = pervade-gateway ]; then
  package=pervade-gateway control=deploy/packaging/debian-gateway
  install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/packaging/pervade-gateway.service
  install -D -m 644 -t "$root/usr/share/doc/$package" docs/connect/remote-site.md
else
  package=pervade control=deploy/packaging/debian
  install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/packaging/pervade{,-signer,-archiver}.service
  install -D -t "$root/usr/bin" "${binary%/*}/pervade-archiver"
  "$binary" completions bash | install -D -m 644 /dev/stdin "$root/usr/share/bash-completion/completions/pervade"
  "$binary" completions zsh | install -D -m 644 /dev/stdin "$root/usr/share/zsh/vendor-completions/_pervade"
  "$binary" completions fish | install -D -m 644 /dev/stdin "$root/usr/share/fish/vendor_completions.d/pervade.fish"
  "$binary" man "$work/man" > /dev/null
  install -D -m 644 -t "$root/usr/share/man/man1" "$work"/man/*
  install -D -m 644 -t "$root/usr/share/doc/pervade/monitoring" deploy/monitoring/*
  gzip -9 --no-name "$root"/usr/share/man/man1/*
fi
install -D "$binary" "$root/usr/bin/$package"
doc=$root/usr/share/doc/$package
install -m 644 deploy/packaging/debian/copyright "$doc/"
install -m 644 CHANGELOG.md "$doc/NEWS"
[ -z "${NOTICES:-}" ] || gzip -9 --no-name < "$NOTICES" > "$doc/THIRD-PARTY-NOTICES.gz"
maintainer="The Pervade authors <${DEBEMAIL:-root@localhost}>"
# Debian sorts 1.0.0-rc.1 after 1.0.0, but 1.0.0~rc.1 before it.
debian_version=${version/-/\~}
printf '%s (%s) unstable; urgency=medium\n\n  * See NEWS.gz.\n\n -- %s  %s\n' "$package" "$debian_version" "$maintainer" \
  "$(date --utc --rfc-email --date "@${SOURCE_DATE_EPOCH:-$(date +%s)}")" > "$doc/changelog"
gzip -9 --no-name "$doc/NEWS" "$doc/changelog"
mkdir -p "$root/DEBIAN" "$work/debian"
(cd "$root" && find usr -type f | sort | xargs md5sum > DEBIAN/md5sums)
# dpkg-shlibdeps requires a source package in the current directory.
printf 'Source: pervade\n\nPackage: pervade\nArchitecture: any\n' > "$work/debian/control"
size_kib=$(find "$root/usr" -type f -printf '%s\n' | awk '{ kib += int(($1 + 1023) / 1024) } END { print kib }')
libraries=$(cd "$work" && dpkg-shlibdeps -O "$root"/usr/bin/* | sed -n 's/^shlibs:Depends=//p')
architecture=${DEB_HOST_ARCH:-$(dpkg --print-architecture)}
sed "s/@VERSION@/$debian_version/; s/@ARCHITECTURE@/$architecture/; s/@MAINTAINER@/$maintainer/; s/@KIB@/$size_kib/; s/@LIBRARIES@/$libraries/" \
  "$control/control" > "$root/DEBIAN/control"
install "$control"/{postinst,prerm,postrm} "$root/DEBIAN/"
# The compression is explicit because Ubuntu has a different default. The file name avoids the tilde, which GitHub
# replaces.
dpkg-deb --root-owner-group -Z"$compression" --build "$root" "$out/${package}_${version}_$architecture.deb" > /dev/null
