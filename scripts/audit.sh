#!/usr/bin/env bash
# Checks the licenses, bans, sources and advisories of all dependencies against deny.toml. Installs cargo-deny if it is
# missing. If the advisory database on GitHub is unreachable, prints a warning and skips that check.
set -euo pipefail
cd "$(dirname "$0")/.."

# Another version will not do: 0.19.0 passes without checking four of our dependencies, such as async-opcua-client.
version=0.20.2
if [ "$(cargo-deny --version 2> /dev/null)" != "cargo-deny $version" ]; then
  root=${CARGO_TARGET_DIR:-$PWD/target}/cargo-deny
  PATH=$root/bin:$PATH
  cargo install --quiet --locked --debug --root "$root" "cargo-deny@$version"
fi
cargo-deny --locked check licenses bans sources
if cargo-deny fetch db > /dev/null 2>&1; then
  cargo-deny --locked check advisories
else
  echo "skipped the advisory check: cannot reach github.com/RustSec/advisory-db" >&2
fi
