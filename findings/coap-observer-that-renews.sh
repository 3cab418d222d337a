#!/usr/bin/env bash
# coap 1.5.0 and coap-packet 1.1.1, npm.
# Standard:  CoAP
# Guess:     An observer that registers again with the same token replaces its entry (RFC 7641, 4.1) and receives each event once.
# Behavior:  Each renewal adds an observer with its own counter. After two renewals, one ring of a bell is delivered three times.
# Output:    ring (Observe 2), ring (Observe 2), ring (Observe 2)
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
const observers = new Set();
coap.createServer((request, response) => {
  observers.add(response);
  response.on("finish", () => observers.delete(response));
  response.write("quiet");
}).listen(socket);
for (const messageId of [1, 2, 3]) {
  const options = [{ name: "Observe", value: Buffer.alloc(0) }];
  client.send(generate({ code: "GET", confirmable: true, messageId, token: Buffer.from([7]), options }), socket.address().port);
  await once(client, "message");
}
const heard = [];
client.on("message", (bytes) => {
  const { messageId, payload, options } = parse(bytes);
  client.send(generate({ code: "0.00", ack: true, messageId }), socket.address().port);
  heard.push(`${payload} (Observe ${options.find(({ name }) => name === "Observe").value[0]})`);
});
observers.forEach((observer) => observer.write("ring"));
setTimeout(() => {
  console.log(heard.join(", "));
  process.exit();
}, 1500);
END
)
echo "$seen"
[ "$seen" = 'ring (Observe 2), ring (Observe 2), ring (Observe 2)' ]
