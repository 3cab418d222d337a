#!/usr/bin/env bash
# Runs the `sh,test` code blocks in README.md, docs/ and sdk/. Each file gets a new development node.
#
#     docs/test-commands.sh [PERVADE [FILE...]]
#
# PERVADE is the binary (default: target/debug/pervade). FILE selects a document (default: all).
# PERVADE_DOCS_TREE names another source tree, such as a past release, to take the documents and the three directories below from.
#
# The ports 8545 (node), 8090 (webhooks), 1883 (mosquitto) and 1884 in the documents are replaced with free ports.
# The blocks can use the repository's `contracts`, `examples` and `tests` directories and the tools that tests/clients/run.sh installs: npm
# packages, Foundry and web3.py. A document that mentions localhost:5432 or localhost:9092 gets PostgreSQL or a mock
# Kafka cluster with the topic `pervade`. One that starts `ipfs daemon` gets kubo, or is skipped if that cannot be installed.
#
# Each line of a `text,expect` block must occur in the output of the block before it. A `sh,test,port=N` block keeps
# running, and the next block starts when it listens on that port. A document that has one for the port 8545 starts its
# own network. It gets the default ports, and its working directory carries over from block to block.
set -euo pipefail

root=$(cd "$(dirname "$0")/.." && pwd)
tree=$(realpath "${PERVADE_DOCS_TREE:-$root}")
binary=$(realpath "${1:-$root/target/debug/pervade}")
work=$(mktemp -d)
node= broker= servers=
stop_node() {
    for process in $node $broker; do kill "$process" 2>/dev/null && wait "$process" 2>/dev/null || true; done
    for group in $servers; do kill -- "-$group" 2>/dev/null && wait "$group" 2>/dev/null || true; done
    # The validators of a network can outlast the shell that started them.
    for group in $servers; do for _ in $(seq 100); do kill -0 -- "-$group" 2>/dev/null && sleep 0.1 || break; done; done
    node= broker= servers=
}
trap 'stop_node; rm -rf "$work"' EXIT
mkdir "$work/bin"
ln -s "$binary" "$work/bin/pervade"
ln -s "${binary%/*}/pervade-gateway" "$work/bin/"
venv=${PERVADE_CLIENTS_VENV:-$root/tests/clients/.venv}
clients=$root/tests/clients
for tool in "$clients"/node_modules/@foundry-rs/*/bin/*; do ln -s "$tool" "$work/bin/"; done
export PATH="$work/bin:$venv/bin:$PATH:/usr/sbin" FOUNDRY_OFFLINE=true FOUNDRY_SOLC=$clients/solc.mjs
# Calls have a low priority, so an unoptimized node on a busy machine can exceed the default limit.
export PERVADE_RPC_EVMTIMEOUT=60s
# Many blocks wait in loops without a limit of their own.
block_time_max=20m

. "$root/tests/kit/testkit.sh"

start_node() {
    start_mosquitto "$2" "$work/broker.log"
    broker=$!
    pervade node --dev --dev.period 0 --http.port "$1" --ws.port "$1" --gateway.webhooks "127.0.0.1:$webhook_port" \
        --gateway.allow "mqtt://127.0.0.1:$2,modbus+tcp://localhost:5020,opc.tcp://localhost:4840,coap://localhost:5683" >"$work/node.log" 2>&1 &
    node=$!
    wait_for "$node" "$work/node.log" curl -sf -o /dev/null "http://127.0.0.1:$1/ready"
}

# serve PORT: runs the current block in the background until the document ends.
serve() {
    ! is_listening "$1" || { echo "port $1 is in use; stop the program that listens on it"; return 1; }
    cp "$script" "$directory/server-$1.sh"
    setsid bash -euo pipefail "$directory/server-$1.sh" >"$directory/server-$1.log" 2>&1 &
    servers="$servers $!"
    wait_for $! "$directory/server-$1.log" is_listening "$1"
}

# start_target FILE KIND PORT: if the document mentions the port, starts the target of a sink and adds its address to $targets.
start_target() {
    grep -q "localhost:$3" "$1" && ! grep -q "^\`\`\`sh,test,port=$3" "$1" || return 0
    PYTHONPATH=$testkit setsid "$venv/bin/python" "$root/tests/sinks/servers.py" "$2" "$directory/$2.address" &
    servers="$servers $!"
    until [ -s "$directory/$2.address" ]; do kill -0 "$!"; sleep 0.1; done
    targets="$targets s/localhost:$3/$(cat "$directory/$2.address")/g;"
}

# run_block FILE INDEX: runs the current block, and checks its output.
run_block() {
    local listens line
    listens=$(grep '^```sh,test' "$1" | sed -n "$2s/.*,port=//p")
    if [ -n "$listens" ]; then
        serve "$listens"
        return
    fi
    [ -z "$own_network" ] || echo "pwd > '$directory/cwd'" >>"$script"
    # If such a document creates a project, that brings its own compiler.
    local own_compiler=${own_network:+$(grep 'pervade contract new' "$1" || true)}
    env ${own_compiler:+--unset FOUNDRY_SOLC} timeout --foreground --verbose "$block_time_max" \
        bash -euo pipefail "$script" || return 1
    while IFS= read -r line; do
        grep -qF -- "$line" "$directory/output" || { echo "missing in the output: $line"; return 1; }
    done < <(awk -v want="$2" '/^```sh,test/ { seen++ } /^```/ { inside = /^```text,expect/ && seen == want; next } inside' "$1")
}

documents=("${@:2}")
[ "${#documents[@]}" -gt 0 ] ||
    mapfile -t documents < <(echo "$tree/README.md" && find "$tree/docs" "$tree/sdk" -name node_modules -prune -o -name '*.md' -print | sort)
failed=0 blocks=0 started_in=$PWD
for file in "${documents[@]}"; do
    file=$(realpath "$file")
    grep -q '^```sh,test' "$file" || continue
    if grep -q '^ipfs daemon' "$file"; then
        kubo=$("$root/tests/development/run.sh" --install | tail -1)
        [ -x "$kubo" ] || { echo "${file#"$tree"/} is $kubo"; continue; }
        ln -sf "$kubo" "$work/bin/ipfs"
    fi
    free_ports port broker_port webhook_port spare_port
    own_network=$(grep -x '```sh,test,port=8545' "$file" || true)
    if [ -n "$own_network" ]; then
        port=8545 broker_port=1883 webhook_port=8090
        is_listening 1883 || { start_mosquitto 1883 "$work/broker.log"; broker=$!; }
    else
        start_node "$port" "$broker_port"
    fi
    export PERVADE_RPC=http://127.0.0.1:$port
    directory=$(mktemp -d -p "$work")
    ln -s "$tree/contracts" "$directory/contracts"
    ln -s "$tree/examples" "$directory/examples"
    ln -s "$tree/tests" "$directory/tests"
    ln -s "$root/tests/clients/node_modules" "$directory/node_modules"
    # A document that follows `make devnet` can use the binary and the directory that it creates.
    if grep -q '^make devnet' "$file"; then
        mkdir -p "$directory/devnet" "$directory/target/bin"
        ln -s "$binary" "$directory/target/bin/pervade"
    fi
    script="$directory/block.sh" targets=
    start_target "$file" postgres 5432
    start_target "$file" kafka 9092
    count=$(grep -c '^```sh,test' "$file")
    for index in $(seq "$count"); do
        blocks=$((blocks + 1))
        awk -v want="$index" '/^```sh,test/ { seen++; inside = (seen == want); next } /^```/ { inside = 0 } inside' "$file" |
            sed "$targets s/localhost:8545/127.0.0.1:$port/g; s/\b1884\b/$spare_port/g; s/localhost:8090/127.0.0.1:$webhook_port/g; s/localhost:1883/127.0.0.1:$broker_port/g; s/-p 1883/-p $broker_port/g" >"$script"
        started=$SECONDS
        cd "$(cat "$directory/cwd" 2>/dev/null || echo "$directory")"
        if run_block "$file" "$index" >"$directory/output" 2>&1; then
            echo "ok      ${file#"$tree"/} block $index, $((SECONDS - started)) s"
        else
            failed=$((failed + 1))
            echo "FAILED  ${file#"$tree"/} block $index" && tail -4 "$directory/output"
            echo "The block and its whole output:" && cat "$script" "$directory/output"
        fi
    done
    cd "$started_in"
    stop_node
done
echo "$blocks blocks run, $failed failed, $SECONDS s"
[ "$blocks" -gt 0 ] && [ "$failed" -eq 0 ]
