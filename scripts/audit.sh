#!/usr/bin/env bash
# Checks the licenses, bans, sources and advisories of all dependencies against deny.toml. Installs cargo-deny if it is
# missing. If the advisory database on GitHub is unreachable, prints a warning and skips that check.
set -euo pipefail
cd "$(dirname "$0")/.."

version=0.20.2
if ! cargo deny --version > /dev/null 2>&1; then
  cargo install --locked "cargo-deny@$version"
fi
cargo deny --locked check licenses bans sources
if cargo deny fetch db > /dev/null 2>&1; then
  cargo deny --locked check advisories
else
  echo "skipped the advisory check: cannot reach github.com/RustSec/advisory-db" >&2
fi
