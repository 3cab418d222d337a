#!/usr/bin/env bash
# CoAPthon3 1.0.2 and aiocoap 0.4.17, PyPI.
# Guess:     a long answer is one state of a thing, or its blocks have ETags by which a client sees that it changed (RFC 7959, 2.4)
# Behaviour: the server asks the resource anew for each block and sends no ETag: of a counter that goes from 999 to 1000 between two blocks, the client reads 0000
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
        self.payload = " " * 1023 + states[-1]  # the first block ends within the number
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
