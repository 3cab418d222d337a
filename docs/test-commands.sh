#!/usr/bin/env bash
# Runs the `sh,test` code blocks in README.md, docs/ and sdk/. Each file gets a new development node.
#
#     docs/test-commands.sh [PERVADE [FILE...]]
#
# PERVADE is the binary (default: target/debug/pervade). FILE selects a document (default: all).
#
# The ports 8545 (node) and 1883 (mosquitto) in the documents are replaced with free ports. The blocks can use the
# repository's `contracts` directory and the tools that tests/clients/run.sh installs: npm packages, Foundry and
# web3.py.
set -euo pipefail

root=$(cd "$(dirname "$0")/.." && pwd)
binary=$(realpath "${1:-$root/target/debug/pervade}")
work=$(mktemp -d)
node= broker=
stop_node() {
    for process in $node $broker; do kill "$process" 2>/dev/null && wait "$process" 2>/dev/null || true; done
    node= broker=
}
trap 'stop_node; rm -rf "$work"' EXIT
mkdir "$work/bin"
ln -s "$binary" "$work/bin/pervade"
venv=${PERVADE_CLIENTS_VENV:-$root/tests/clients/.venv}
clients=$root/tests/clients
for tool in "$clients"/node_modules/@foundry-rs/*/bin/*; do ln -s "$tool" "$work/bin/"; done
export PATH="$work/bin:$venv/bin:$PATH:/usr/sbin" FOUNDRY_OFFLINE=true FOUNDRY_SOLC=$clients/solc.mjs

free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }

start_node() {
    mosquitto -p "$2" >"$work/broker.log" 2>&1 &
    broker=$!
    pervade node --dev --dev.period 0 --http.port "$1" --ws.port "$1" --gateway.allow "mqtt://127.0.0.1:$2" >"$work/node.log" 2>&1 &
    node=$!
    for _ in $(seq 100); do
        curl -sf "http://127.0.0.1:$1/ready" >/dev/null && return
        kill -0 "$node" 2>/dev/null || break
        sleep 0.1
    done
    echo "the node did not start:" && cat "$work/node.log" && exit 1
}

documents=("${@:2}")
[ "${#documents[@]}" -gt 0 ] ||
    mapfile -t documents < <(echo "$root/README.md" && find "$root/docs" "$root/sdk" -name node_modules -prune -o -name '*.md' -print | sort)
failed=0 blocks=0
for file in "${documents[@]}"; do
    file=$(realpath "$file")
    grep -q '^```sh,test' "$file" || continue
    port=$(free_port) broker_port=$(free_port)
    start_node "$port" "$broker_port"
    export PERVADE_RPC=http://127.0.0.1:$port
    directory=$(mktemp -d -p "$work")
    ln -s "$root/contracts" "$directory/contracts"
    ln -s "$root/tests/clients/node_modules" "$directory/node_modules"
    script="$directory/block.sh"
    count=$(grep -c '^```sh,test' "$file")
    for index in $(seq "$count"); do
        blocks=$((blocks + 1))
        awk -v want="$index" '/^```sh,test/ { seen++; inside = (seen == want); next } /^```/ { inside = 0 } inside' "$file" |
            sed "s/localhost:8545/127.0.0.1:$port/g; s/localhost:1883/127.0.0.1:$broker_port/g; s/-p 1883/-p $broker_port/g" >"$script"
        started=$SECONDS
        if (cd "$directory" && bash -euo pipefail "$script" >"$directory/output" 2>&1); then
            echo "ok      ${file#"$root"/} block $index, $((SECONDS - started)) s"
        else
            failed=$((failed + 1))
            echo "FAILED  ${file#"$root"/} block $index" && cat "$script" "$directory/output"
        fi
    done
    stop_node
done
echo "$blocks blocks run, $failed failed, $SECONDS s"
[ "$blocks" -gt 0 ] && [ "$failed" -eq 0 ]
