#!/usr/bin/env bash
# coap 1.5.0 and coap-packet 1.1.1, npm.
# Standard:  CoAP
# Guess:     Each block of a block-wise write is a separate request and may have its own token (RFC 7959, 3.2).
# Behavior:  The server matches blocks by token. It responds with 5.00 if the second block has a new token.
# Output:    same token: 2.31 2.05, new token: 2.31 5.00
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts coap@1.5.0 coap-packet@1.1.1
cd "$folder"
seen=$(timeout 120 node --input-type=module - <<'END'
import { createSocket } from "node:dgram";
import { once } from "node:events";
import coap from "coap";
import { generate, parse } from "coap-packet";
const socket = createSocket("udp4").bind(0, "127.0.0.1"), client = createSocket("udp4");
await once(socket, "listening");
coap.createServer((request, response) => response.end()).listen(socket);
let messageId = 0;
async function put(token, block, payload) {
  const options = [{ name: "Block1", value: Buffer.from([block]) }];
  client.send(generate({ code: "PUT", confirmable: true, messageId: ++messageId, token: Buffer.from([token]), options, payload }), socket.address().port);
  return parse((await once(client, "message"))[0]).code;
}
// Send two blocks with a size of 1,024 bytes: block 0 with the "more" flag, and then block 1.
const write = async (first, second) => `${await put(first, 0x0e, Buffer.alloc(1024, "a"))} ${await put(second, 0x16, Buffer.from("end"))}`;
console.log(`same token: ${await write(1, 1)}, new token: ${await write(2, 3)}`);
process.exit();
END
)
echo "$seen"
[ "$seen" = 'same token: 2.31 2.05, new token: 2.31 5.00' ]
