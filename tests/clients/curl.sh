#!/usr/bin/env bash
# Tests HTTP/2 and CBOR with curl: curl.sh HTTP_URL PYTHON. The Python interpreter must have cbor2.
cd "$(dirname "$0")" && . ./report.sh
url=$1 python=$2
call='{"jsonrpc":"2.0","id":1,"method":"eth_chainId"}'
post() { curl --silent --show-error --fail "$@" "$url"; }

http2() {
  equal "$(post --http2-prior-knowledge --json "$call" --output /dev/null --write-out '%{http_version}')" 2
}
step 'sends a request over HTTP/2' http2

upgrade() {
  equal "$(post --http2 --json "$call" --output /dev/null --write-out '%{http_version}')" 1.1
}
step 'stays on HTTP/1.1 when the client only offers an upgrade' upgrade

compressed() {
  equal "$(post --http2-prior-knowledge --compressed --json '{"jsonrpc":"2.0","id":1,"method":"rpc_discover"}' | "$python" -c '
import json, sys
print(json.load(sys.stdin)["result"]["openrpc"])')" 1.3.2
}
step 'receives a large response with compression' compressed

# encode EXPRESSION prints a Python value as CBOR. decode EXPRESSION evaluates an expression on `response`.
encode() { "$python" -c "import cbor2, sys; sys.stdout.buffer.write(cbor2.dumps($1))"; }
decode() { "$python" -c "import cbor2, sys; response = cbor2.load(sys.stdin.buffer); print($1)"; }
in_cbor() { post --header 'content-type: application/cbor' --data-binary @- "$@"; }

cbor() {
  # Hash two zero bytes, which are sent as a CBOR byte string.
  equal "$(encode '{"jsonrpc": "2.0", "id": 1, "method": "web3_sha3", "params": [bytes(2)]}' | in_cbor | decode 'response["result"]')" \
    0x54a8c0ab653c15bfb48b47fd011ba2b9617af01cb45cab344acd57c924d56798
  equal "$(encode '[{"jsonrpc": "2.0", "id": id, "method": "eth_blockNumber"} for id in range(3)]' | in_cbor --http2-prior-knowledge | decode 'len(response)')" 3
  equal "$(encode '{"jsonrpc": "2.0", "id": 1, "method": "eth_mine"}' | in_cbor | decode 'response["error"]["code"]')" -32601
}
step 'sends and receives CBOR' cbor

finish
