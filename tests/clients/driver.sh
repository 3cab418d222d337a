# Runs clients against a fresh development node. Call `setup NODE`, then `client NAME COMMAND...` for each client, then
# `summarize`.
. "$(dirname "${BASH_SOURCE[0]}")/../kit/testkit.sh"
passed=0
failed=0
# Calls have a low priority, so an unoptimized node on a busy machine can exceed the default limit.
export PERVADE_RPC_EVMTIMEOUT=60s

# `setup PERVADE_BINARY` or `setup --url HTTP_URL WS_URL` sets $http and $ws.
setup() {
  if [ "$1" = --url ]; then
    http=$2
    ws=$3
  else
    start "$1"
  fi
}

start() {
  local http_port ws_port
  free_ports http_port ws_port
  http=http://127.0.0.1:$http_port
  ws=ws://127.0.0.1:$ws_port
  directory=$(mktemp -d)
  "$1" node --dev --datadir "$directory/data" --http.port "$http_port" --ws.port "$ws_port" > "$directory/log" 2>&1 &
  node=$!
  trap 'kill "$node" 2>/dev/null || true; wait "$node" 2>/dev/null || true; rm -rf "$directory"' EXIT
  wait_for "$node" "$directory/log" curl --silent --fail --output /dev/null --header 'content-type: application/json' \
    --data '{"jsonrpc":"2.0","id":1,"method":"eth_chainId","params":[]}' "$http" || exit 1
}

# client NAME COMMAND...
client() {
  local name=$1 started=$SECONDS output status line
  shift
  echo "== $name"
  # Every client prints its counts on the last line. A client that does not has crashed.
  output=$(timeout "${CLIENT_S_MAX:-900}" "$@" 2>&1) && status=0 || status=$?
  echo "$output"
  echo "== $name: $((SECONDS - started)) s"
  line=$(tail -1 <<<"$output")
  if [[ $line =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed$ ]]; then
    passed=$((passed + BASH_REMATCH[1]))
    failed=$((failed + BASH_REMATCH[2]))
  else
    echo "$name exited early with status $status"
    failed=$((failed + 1))
  fi
}

summarize() {
  if [ -n "${node:-}" ] && ! kill -0 "$node" 2>/dev/null; then
    echo "the node exited unexpectedly:"
    tail -20 "$directory/log"
    failed=$((failed + 1))
  fi
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ]
}
