#!/usr/bin/env bash
# mosquitto 2.0.11, Debian 12, whose shared libraries must be installed; mqtt 5.17.0, npm.
# Standard:  MQTT and MQTT-SN
# Guess:     A delayed will is published when the delay passes or the session ends, whichever is first (MQTT 5.0, 3.1.3.2.2), so a session expiry of 0 publishes it at once.
# Behavior:  With a session expiry of 1 s, the will is published early, as expected. With 0, the default, it is not, and the lost device still appears to be online.
# Output:    will delay 60 s, state after 8 s; expiry 1: offline; expiry 0: online
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts mqtt@5.17.0
cd "$folder"
apt-get download -qq -o APT::Sandbox::User="$(id -un)" 'mosquitto=2.0.11-*'
dpkg -x mosquitto_*.deb .
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
printf 'listener %s 127.0.0.1\nallow_anonymous true\nlog_dest none\n' "$port" > broker.conf
usr/sbin/mosquitto -c broker.conf &
seen=$(PORT=$port timeout 60 node --input-type=module - <<'END'
import { setTimeout as sleep } from "node:timers/promises";
import mqtt from "mqtt";
const connect = options => mqtt.connectAsync(`mqtt://127.0.0.1:${process.env.PORT}`, { protocolVersion: 5, ...options });
const reader = await connect({}), state = {};
reader.on("message", (topic, payload) => { state[topic] = payload; });
await reader.subscribeAsync("expiry/+", { qos: 1 });
for (const sessionExpiryInterval of [1, 0]) {
  const topic = `expiry/${sessionExpiryInterval}`;
  const will = { topic, payload: "offline", qos: 1, retain: true, properties: { willDelayInterval: 60 } };
  const device = await connect({ will, reconnectPeriod: 0, properties: { sessionExpiryInterval } });
  await device.publishAsync(topic, "online", { qos: 1, retain: true });
  device.stream.destroy();
}
await sleep(8000);
console.log(`will delay 60 s, state after 8 s; expiry 1: ${state["expiry/1"]}; expiry 0: ${state["expiry/0"]}`);
process.exit();
END
)
echo "$seen"
[ "$seen" = 'will delay 60 s, state after 8 s; expiry 1: offline; expiry 0: online' ]
