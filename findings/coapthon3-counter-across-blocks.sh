#!/usr/bin/env bash
# CoAPthon3 1.0.2 and aiocoap 0.4.17, PyPI.
# Standard:  CoAP
# Guess:     A block-wise response represents a single state, or its blocks have ETags that let the client detect a change (RFC 7959, 2.4).
# Behavior:  The server queries the resource again for each block and sends no ETag. If a counter goes from 999 to 1000 between two blocks, the client reads 0000.
# Output:    states ['0999', '1000'], read 0000, ETag None
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check CoAPthon3==1.0.2 aiocoap==0.4.17
cd "$folder"
seen=$(timeout 120 "$folder/bin/python" -W ignore - <<'END'
import asyncio, socket, threading
import aiocoap
from coapthon.resources.resource import Resource
from coapthon.server.coap import CoAP
states = []
class Meter(Resource):
    def render_GET(self, request):
        states.append(f"{999 + len(states):04}")
        self.payload = " " * 1023 + states[-1]  # The first block ends within the number.
        return self
listener = socket.socket(type=socket.SOCK_DGRAM)
listener.bind(("127.0.0.1", 0))
server = CoAP(listener.getsockname(), sock=listener)
server.add_resource("meter/", Meter("meter"))
threading.Thread(target=server.listen, args=(1,), daemon=True).start()
async def main():
    client = await aiocoap.Context.create_client_context()
    answer = await client.request(aiocoap.Message(code=aiocoap.GET, uri=f"coap://127.0.0.1:{listener.getsockname()[1]}/meter")).response
    print(f"states {states}, read {answer.payload.decode().strip()}, ETag {answer.opt.etag}")
try:
    asyncio.run(main())
finally:
    server.close()
END
)
echo "$seen"
[ "$seen" = "states ['0999', '1000'], read 0000, ETag None" ]
