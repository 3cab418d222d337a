#!/usr/bin/env bash
# Packs the release binary, which `make dist` builds first: a tarball, a Debian package, a bill of materials (CycloneDX) and
# checksums, in target/dist. Everything but the binary depends on the commit alone: the same binary makes the same bytes.
set -euo pipefail
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}
binary=$target/release/pervade
out=$target/dist
version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"/\1/p' Cargo.toml)
name=pervade-$version-$(rustc -vV | sed -n 's/^host: //p')
export LC_ALL=C TZ=UTC SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

files=$work/$name
mkdir -p "$files/completions"
strip --strip-all --remove-section=.comment -o "$files/pervade" "$binary"
"$binary" completions bash > "$files/completions/pervade"
"$binary" completions zsh > "$files/completions/_pervade"
"$binary" completions fish > "$files/completions/pervade.fish"
"$binary" man "$files/man"
cp -r LICENSE README.md CHANGELOG.md monitoring packaging/pervade.service packaging/pervade-signer.service "$files/"

rm -rf "$out"
mkdir -p "$out"
tar --create --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --directory "$work" "$name" |
  gzip -9 --no-name > "$out/$name.tar.gz"

if command -v dpkg-shlibdeps > /dev/null; then
  root=$work/root
  install -D "$files/pervade" "$root/usr/bin/pervade"
  install -D -m 644 -t "$root/usr/lib/systemd/system" packaging/pervade.service packaging/pervade-signer.service
  install -D -m 644 "$files/completions/pervade" "$root/usr/share/bash-completion/completions/pervade"
  install -D -m 644 "$files/completions/_pervade" "$root/usr/share/zsh/vendor-completions/_pervade"
  install -D -m 644 "$files/completions/pervade.fish" "$root/usr/share/fish/vendor_completions.d/pervade.fish"
  install -D -m 644 -t "$root/usr/share/man/man1" "$files"/man/*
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
  dpkg-deb --root-owner-group -Zxz --build "$root" "$out" > /dev/null
fi

# It writes beside each Cargo.toml: of a copy.
cargo cyclonedx --version > /dev/null 2>&1 || cargo install --quiet --locked --debug cargo-cyclonedx@0.5.10
mkdir "$work/source"
git archive HEAD | tar --extract --directory "$work/source"
(cd "$work/source" && cargo cyclonedx --quiet --manifest-path node/Cargo.toml --format json --spec-version 1.5 --override-filename bom)
sed "s|$work/source|/pervade|g" "$work/source/node/bom.json" > "$out/$name.cdx.json"

(cd "$out" && sha256sum -- * > "$work/sums" && mv "$work/sums" SHA256SUMS)
ls -l "$out"
