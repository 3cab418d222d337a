#!/usr/bin/env bash
# Builds the SDK packages into target/sdk-packages. Installs each one into an empty project, as a user would, and runs
# its example against a development node.
#
#     sdk-packages.sh PERVADE_BINARY [rust] [javascript] [python]
set -euo pipefail
binary=$(realpath "$1")
shift
[ $# -gt 0 ] || set -- rust javascript python
cd "$(dirname "$0")/.."
root=$PWD
target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
out=$target/sdk-packages
version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"/\1/p' Cargo.toml)
crates=(pervade-rules pervade-contracts pervade-light pervade-rpc-types pervade-client)
work=$(mktemp -d)
node=
trap '[ -z "$node" ] || { kill "$node"; wait "$node"; } 2> /dev/null; rm -rf "$work"' EXIT

# Runs the example in an SDK's README, with the bundled models that it reads.
run_readme() {
  ln -s "$root/contracts" contracts
  awk '/^```sh,test/ { inside = 1; next } /^```/ { inside = 0 } inside' "$1" | sed "s/localhost:8545/127.0.0.1:$port/" > example.sh
  bash -euo pipefail example.sh | tee output
  grep -q 21.5 output
}

rust() {
  # The example below compiles the unpacked crates, so `cargo package` need not.
  (cd "$root" && cargo package --quiet --allow-dirty --no-verify --target-dir "$work/package" "${crates[@]/#/--package=}")
  mkdir src
  cp "$root/examples/rust/examples/publish_reading.rs" src/main.rs
  cp "$root/Cargo.lock" "$root/rust-toolchain.toml" .
  cat > Cargo.toml <<END
[package]
name = "example"
edition = "2024"

[dependencies]
pervade-client = { version = "=$version", features = ["blocking", "outbox"] }
alloy-primitives = "1"
eyre = "0.6"
serde_json = "1"
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }

[profile.dev]
debug = false

[patch.crates-io]
END
  for crate in "${crates[@]}"; do
    cp "$work/package/package/$crate-$version.crate" "$out"
    tar --extract --touch --file "$out/$crate-$version.crate" --directory "$work"
    cmp "$root/LICENSE" "$work/$crate-$version/LICENSE"
    echo "$crate = { path = \"../$crate-$version\" }" >> Cargo.toml
  done
  cargo run --quiet --target-dir "$target/sdk-example" -- "http://127.0.0.1:$port"
}

javascript() {
  "$root/scripts/pack-javascript.sh" "$out"
  echo '{ "private": true }' > package.json
  npm install --silent --ignore-scripts "$out/pervade-client-$version.tgz"
  cmp "$root/LICENSE" node_modules/pervade-client/LICENSE
  node --input-type=module --eval "await import('pervade-client/light'); await import('pervade-client/outbox');"
  run_readme node_modules/pervade-client/README.md
}

python() {
  python3 -m venv venv
  venv/bin/pip wheel --quiet --no-deps --wheel-dir "$out" "$root/sdk/python"
  venv/bin/pip install --quiet --no-compile "$out/pervade_client-$version-py3-none-any.whl"
  cmp "$root/LICENSE" venv/lib/python3*/site-packages/pervade_client-*.dist-info/licenses/LICENSE
  PATH=$PWD/venv/bin:$PATH run_readme "$root/sdk/python/README.md"
}

port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
"$binary" node --dev --http.port "$port" --ws.port "$port" > "$work/node.log" 2>&1 &
node=$!
curl --silent --fail --output /dev/null --retry 60 --retry-delay 1 --retry-all-errors "http://127.0.0.1:$port/ready" ||
  { cat "$work/node.log"; exit 1; }

mkdir -p "$out"
for sdk in "$@"; do
  [[ $sdk =~ ^(rust|javascript|python)$ ]] || { echo "unknown SDK $sdk; expected rust, javascript or python"; exit 2; }
  echo "=== $sdk"
  mkdir "$work/$sdk"
  (cd "$work/$sdk"; "$sdk")
done
ls -l "$out"
echo "$# passed, 0 failed"
