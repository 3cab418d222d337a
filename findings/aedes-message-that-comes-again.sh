#!/usr/bin/env bash
# aedes 1.2.0 and mqtt 5.17.0, npm.
# Standard:  MQTT and MQTT-SN
# Guess:     An unacknowledged message is redelivered on the next connection with the duplicate flag set (MQTT 3.1.1, 3.3.1.1).
# Behavior:  The message is redelivered without the flag, so the door appears to have opened twice.
# Output:    first: open, dup false; again: open, dup false
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts aedes@1.2.0 mqtt@5.17.0
cd "$folder"
seen=$(timeout 120 node --input-type=module - <<'END'
import { once } from "node:events";
import { createServer } from "node:net";
import { Aedes } from "aedes";
import mqtt from "mqtt";
const broker = await Aedes.createBroker();
const server = createServer(broker.handle).listen(0, "127.0.0.1");
await once(server, "listening");
const url = `mqtt://127.0.0.1:${server.address().port}`;
const session = { clientId: "reader", clean: false, reconnectPeriod: 0 };
const door = await mqtt.connectAsync(url), reader = await mqtt.connectAsync(url, session);
await reader.subscribeAsync("door", { qos: 1 });
reader.handleMessage = () => {}; // Never acknowledge a message.
door.publish("door", "open", { qos: 1 });
const [, , first] = await once(reader, "message");
reader.end(true);
await once(broker, "clientDisconnect");
const [, , again] = await once(mqtt.connect(url, session), "message");
console.log(`first: ${first.payload}, dup ${first.dup}; again: ${again.payload}, dup ${again.dup}`);
process.exit();
END
)
echo "$seen"
[ "$seen" = 'first: open, dup false; again: open, dup false' ]
