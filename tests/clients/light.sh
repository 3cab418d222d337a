#!/usr/bin/env bash
# Tests the light clients: light.sh PERVADE_BINARY PYTHON. `pervade device` writes to a single-validator network, and
# the Python and JavaScript SDKs verify the results. They also check the forged responses in
# sdk/vectors/responses.jsonl.
cd "$(dirname "$0")" && . ./report.sh
pervade=$1 python=$2
state=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; wait; rm -rf "$state"' EXIT
cast() { node_modules/@foundry-rs/cast-*/bin/cast "$@"; }
word() { printf '0x%064x' "$1"; }
bytes() { printf 0x && printf '%02x' $(seq "$1"); }
contains() { [[ $1 == *"$2"* ]] || { echo "no '$2' in '$1'" && return 1; }; }
eventually() {
  for _ in $(seq 600); do "$@" > /dev/null 2>&1 && return || sleep 0.1; done
  echo "timed out: $*" && tail "$state/log" && exit 1
}

port=$("$python" -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
export PERVADE_RPC=http://127.0.0.1:$port ETH_RPC_URL=http://127.0.0.1:$port PERVADE_PASSWORD=$state/keys/member0/voter-password.txt
keystore=$state/keys/member0/voter.json device=$state/device.json
things=0x0000000000000000000000000000000000007101 databases=0x0000000000000000000000000000000000007102
governance=0x0000000000000000000000000000000000007104 friend=0x00000000000000000000000000000000000ca570
changed='Changed(bytes32 indexed database, bytes32 indexed table, bytes32 indexed key)' table=$(word 1)
# Each row is a key and a value length. They cover numbered and named keys, and inline and hashed values.
rows=("$(word 1) 31" "$(word 2) 40" "$(bytes 32) 40" "$(word $((1 << 32))) 200")

start() {
  (cd "$state/node0" && unset PERVADE_PASSWORD && exec "$pervade" node --config node.toml --http.port "$port" --ws.port "$port" --port 0 --metrics 127.0.0.1:0) >> "$state/log" 2>&1 &
  node=$!
  eventually cast chain-id
}
call() { "$pervade" device call "$device" "$@"; }
# Prints the transaction's hash.
send() { "$pervade" device send "$device" "$@" --account "$keystore" | awk '$1 == "transaction" { print $2 }'; }

"$pervade" testnet init --dir "$state" --validators 1 --block-period-ms 20 --empty-block-period-ms 200 > /dev/null || exit
owner=$("$python" -c 'import json, sys; print("0x" + json.load(sys.stdin)["address"])' < "$keystore")
"$pervade" device new "$device" --id urn:example:door --owner "$owner" --from-genesis "$state/genesis.json" > /dev/null || exit
start
read -r owner public_key _ < <(call $governance 'validators()((address,bytes,uint64)[])' | tr -d '[(,)]')
database=$(call $databases 'open(bytes32)(bytes32)' "$(word 0)" --from "$owner")

# This watcher must survive a node restart and a validator set change.
timeout 120 "$pervade" device watch "$device" $databases "$changed" --count ${#rows[@]} > "$state/events" 2> "$state/watch" &
watch=$!
eventually grep 'watching from' "$state/watch"
kill "$node" && wait "$node"
eventually grep retrying "$state/watch"
start

sends_and_calls() {
  send $governance 'propose(uint8,bytes,uint64)' 0 "$(cast abi-encode 'f(address,bytes,uint64)' "$owner" "$public_key" 5)" $(($(date +%s) + 3600))
  send $friend --value 2gwei
  equal "$(cast balance $friend)" 2000000000
  send $databases 'open(bytes32)' "$(word 0)"
  for row in "${rows[@]}"; do
    send $databases 'put(bytes32,bytes32,bytes32,bytes)' "$database" "$table" "${row% *}" "$(bytes "${row#* }")" >> "$state/puts"
  done
  equal "$(call $databases 'get(bytes32,bytes32,bytes32)(bytes)' "$database" "$table" "$(word 2)")" "$(bytes 40)"
}
step 'device send and call' sends_and_calls

wait "$watch"
watch_status=$?
watches() {
  equal "$watch_status" 0
  equal "$(cut -d ' ' -f 2 "$state/events")" "$(< "$state/puts")"
  equal "$(head -1 "$state/events" | cut -d ' ' -f 3-)" "Changed($database, $table, $(word 1))"
  equal "$("$pervade" device watch "$device" $databases "$changed" --from-block 0 --count 3)" "$(head -3 "$state/events")"
}
step 'device watch' watches

explains_reverts() {
  output=$(send $governance 'vote(uint256,bool)' 99 true 2>&1) && return 1
  contains "$output" UnknownProposal
  # A contract that reverts with 0xdeadbeef.
  code=0x6c63deadbeef6000526004601cfd600052600d6013f3
  contract=$(cast send --mnemonic 'test test test test test test test test test test test junk' --create $code | awk '$1 == "contractAddress" { print $2 }')
  output=$(call "$contract" 'open()' 2>&1) && return 1
  contains "$output" 'execution reverted: 0xdeadbeef'
  output=$(call $friend 'open()(bool)' 2>&1) && return 1
  contains "$output" 'check the address'
}
step 'device send and call explain failures' explains_reverts

publishes() {
  echo '{"@context":"https://www.w3.org/2022/wot/td/v1.1","title":"Door","securityDefinitions":{"no":{"scheme":"nosec"}},"security":"no"}' > "$state/td.json"
  "$pervade" device register "$device" --description "$state/td.json" --account "$keystore"
  hash=$("$pervade" device publish "$device" open --cose --account "$keystore" | awk '$1 == "published" { print $3 }')
  contains "$(cast tx "$hash" input)" d28443a10127
  contains "$("$pervade" device verify "$device" --receipt "$hash")" "log        $things"
}
step 'device register, publish with COSE_Sign1, verify' publishes

# proved NAME QUERY VALUE [CHECKPOINT] prints a line in the format of sdk/vectors/responses.jsonl, and quotes hex
# values.
proved() { sed -E 's/0x[0-9a-fA-F]+/"&"/g' <<< "{\"name\":\"$1\",\"query\":[\"$1\",$2],\"expected\":{\"proved\":$3}${4:+,\"checkpoint\":$4}}"; }
queries() {
  change=$(cast keccak "$(cast rpc pervade_getValidatorChanges 0x1 latest | grep -oP '"header":"\K\w+')")
  tr -d '\n' < "$device" && echo
  for checkpoint in '' "$change" "$(cast block latest --field hash)"; do
    proved account "$friend,[0x0]" '[0,0x77359400,[0x0]]' "$checkpoint"
  done
  proved account "${friend%0}1,[0x0]" '[0,0x0,[0x0]]'
  for row in "${rows[@]}"; do proved row "$database,$table,${row% *}" "$(bytes "${row#* }")"; done
  proved row "$database,$table,$(word 3)" null
  proved receipt "$(head -1 "$state/puts")" '[true,1]'
  proved transactions "$databases,[$(cast sig-event "$changed"),null,$table],0" "[$(paste -s -d , "$state/puts")]"
}
queries > "$state/queries"
recorded() { "${client[@]}" ../../sdk/vectors/responses.jsonl; }
live() { "${client[@]}" "$state/queries" "$PERVADE_RPC"; }
client=("$python" light.py)
step 'Python rejects forged responses' recorded
step "Python verifies a node's responses" live
client=(node light.mjs)
step 'JavaScript rejects forged responses' recorded
step "JavaScript verifies a node's responses" live
finish
