#!/usr/bin/env bash
# aedes 1.2.0 and mqtt 5.17.0, npm.
# Standard:  MQTT and MQTT-SN
# Guess:     The retain flag is set only on messages sent for a new subscription (MQTT 3.1.1, 3.3.1.3), so a subscriber can distinguish old state from updates.
# Behavior:  A message that was queued while the subscriber was offline keeps the publisher's retain flag. A message for a connected subscriber does not.
# Output:    there: open, retain false; away: closed, retain true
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
door.publish("door", "open", { qos: 1, retain: true });
const [[, , there]] = await Promise.all([once(reader, "message"), once(broker, "ack")]);
reader.end();
await once(broker, "clientDisconnect");
await door.publishAsync("door", "closed", { qos: 1, retain: true });
const [, , away] = await once(mqtt.connect(url, session), "message");
console.log(`there: ${there.payload}, retain ${there.retain}; away: ${away.payload}, retain ${away.retain}`);
process.exit();
END
)
echo "$seen"
[ "$seen" = 'there: open, retain false; away: closed, retain true' ]
