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
  scripts/deb.sh "$files/pervade" "$version" "$out"
fi

# It writes beside each Cargo.toml: of a copy.
cargo cyclonedx --version > /dev/null 2>&1 || cargo install --quiet --locked --debug cargo-cyclonedx@0.5.10
mkdir "$work/source"
git archive HEAD | tar --extract --directory "$work/source"
(cd "$work/source" && cargo cyclonedx --quiet --manifest-path node/Cargo.toml --format json --spec-version 1.5 --override-filename bom)
sed "s|$work/source|/pervade|g" "$work/source/node/bom.json" > "$out/$name.cdx.json"

(cd "$out" && sha256sum -- * > "$work/sums" && mv "$work/sums" SHA256SUMS)
ls -l "$out"
