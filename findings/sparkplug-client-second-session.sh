#!/usr/bin/env bash
# sparkplug-client 3.2.4, sparkplug-payload 1.0.3 and aedes 1.2.0, npm.
# Standard:  Sparkplug B
# Guess:     Each connection of an edge node uses the next bdSeq (Sparkplug 3.0), so a host can distinguish a late death certificate from that of the current session.
# Behavior:  The bdSeq is always 0. Every death certificate carries the client's creation time, which is before the first birth certificate.
# Output:    NBIRTH 0, NDEATH 0, NBIRTH 0, NDEATH 0; second death before first birth: true
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts sparkplug-client@3.2.4 sparkplug-payload@1.0.3 aedes@1.2.0
cd "$folder"
seen=$(timeout 120 node --input-type=module - <<'END'
import { once } from "node:events";
import { createServer } from "node:net";
import { Aedes } from "aedes";
import sparkplug from "sparkplug-client";
import payloads from "sparkplug-payload";
const broker = await Aedes.createBroker();
const server = createServer(broker.handle).listen(0, "127.0.0.1");
await once(server, "listening");
const heard = [];
broker.on("publish", ({ topic, payload }, client) => {
  if (!topic.startsWith("spBv1.0/")) return;
  const kind = topic.split("/")[2], { timestamp, metrics } = payloads.get("spBv1.0").decodePayload(payload);
  heard.push({ text: `${kind} ${metrics.find(({ name }) => name === "bdSeq").value}`, time: Number(timestamp) });
  if (kind === "NBIRTH") client.conn.destroy(); // Simulate a lost connection.
  if (heard.length < 4) return;
  console.log(`${heard.map(({ text }) => text).join(", ")}; second death before first birth: ${heard[3].time < heard[0].time}`);
  process.exit();
});
const serverUrl = `mqtt://127.0.0.1:${server.address().port}`;
const edge = sparkplug.newClient({ serverUrl, username: "edge", password: "example", groupId: "plant", edgeNode: "line", clientId: "line" });
edge.on("birth", () => edge.publishNodeBirth({ timestamp: Date.now(), metrics: [] }));
END
)
echo "$seen"
[ "$seen" = 'NBIRTH 0, NDEATH 0, NBIRTH 0, NDEATH 0; second death before first birth: true' ]
