#!/usr/bin/env bash
# Makes the Debian package of a binary.
#
#   deb.sh BINARY VERSION FOLDER [COMPRESSION]
#
# DEBEMAIL is the maintainer's address, NOTICES a file with the licences of others.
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
doc=$root/usr/share/doc/pervade
install -m 644 packaging/debian/copyright "$doc/"
install -m 644 CHANGELOG.md "$doc/NEWS"
[ -z "${NOTICES:-}" ] || gzip -9 --no-name < "$NOTICES" > "$doc/THIRD-PARTY-NOTICES.gz"
maintainer="The Pervade authors <${DEBEMAIL:-root@localhost}>"
# To Debian 1.0.0-rc.1 is newer than 1.0.0, and 1.0.0~rc.1 is older.
debian_version=${version/-/\~}
printf 'pervade (%s) unstable; urgency=medium\n\n  * See NEWS.gz.\n\n -- %s  %s\n' "$debian_version" "$maintainer" \
  "$(date --utc --rfc-email --date "@${SOURCE_DATE_EPOCH:-$(date +%s)}")" > "$doc/changelog"
gzip -9 --no-name "$root"/usr/share/man/man1/* "$doc/NEWS" "$doc/changelog"
mkdir -p "$root/DEBIAN" "$work/debian"
(cd "$root" && find usr -type f | sort | xargs md5sum > DEBIAN/md5sums)
# dpkg-shlibdeps wants to stand beside a source package.
printf 'Source: pervade\n\nPackage: pervade\nArchitecture: any\n' > "$work/debian/control"
size_kib=$(find "$root/usr" -type f -printf '%s\n' | awk '{ kib += int(($1 + 1023) / 1024) } END { print kib }')
libraries=$(cd "$work" && dpkg-shlibdeps -O "$root/usr/bin/pervade" | sed -n 's/^shlibs:Depends=//p')
# dpkg-shlibdeps looks at symbols only, and relocations as bitmaps need a loader that knows them.
if grep --quiet GLIBC_ABI_DT_RELR "$binary"; then libraries=$(sed -E 's/libc6 \(>= 2\.([12]?[0-9]|3[0-5])\)/libc6 (>= 2.36)/' <<< "$libraries"); fi
architecture=$(dpkg --print-architecture)
sed "s/@VERSION@/$debian_version/; s/@ARCHITECTURE@/$architecture/; s/@MAINTAINER@/$maintainer/; s/@KIB@/$size_kib/; s/@LIBRARIES@/$libraries/" \
  packaging/debian/control > "$root/DEBIAN/control"
install packaging/debian/{postinst,prerm,postrm} "$root/DEBIAN/"
# Ubuntu's would compress it otherwise. The file's name has no tilde, which forges replace.
dpkg-deb --root-owner-group -Z"$compression" --build "$root" "$out/pervade_${version}_$architecture.deb" > /dev/null
