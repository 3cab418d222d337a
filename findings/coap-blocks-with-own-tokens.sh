#!/usr/bin/env bash
# coap 1.5.0 and coap-packet 1.1.1, npm.
# Guess:     each block of a long write is a request of its own, and may have a token of its own (RFC 7959, 3.2)
# Behaviour: the server joins blocks by their token: with a new one the second block is answered with 5.00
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
// Blocks of 1,024 bytes: number 0 with more to come, and number 1.
const write = async (first, second) => `${await put(first, 0x0e, Buffer.alloc(1024, "a"))} ${await put(second, 0x16, Buffer.from("end"))}`;
console.log(`same token: ${await write(1, 1)}, new token: ${await write(2, 3)}`);
process.exit();
END
)
echo "$seen"
[ "$seen" = 'same token: 2.31 2.05, new token: 2.31 5.00' ]
