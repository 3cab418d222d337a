#!/usr/bin/env bash
# amqtt 0.12.1 and paho-mqtt 2.2.0, PyPI.
# Standard:  MQTT and MQTT-SN
# Guess:     A client with a user name and a persistent session receives the messages published while it was offline (MQTT 3.1.1, 3.1.2.4), regardless of who else may connect.
# Behavior:  If the broker allows anonymous clients, it also discards the sessions of clients that have a user name.
# Output:    allow_anonymous False: session True, ['open']; allow_anonymous True: session False, []
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check amqtt==0.12.1 paho-mqtt==2.2.0
cd "$folder"
seen=$(timeout 120 "$folder/bin/python" -W ignore - <<'END'
import asyncio, socket, time
from amqtt.broker import Broker
from paho.mqtt import client as mqtt, publish
def visit(port):
    reader, kept, heard = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, "reader", clean_session=False), [], []
    reader.username_pw_set("reader")
    reader.on_connect = lambda _, __, flags, *rest: (kept.append(flags.session_present), reader.subscribe("door", 1))
    reader.on_message = lambda _, __, message: heard.append(message.payload.decode())
    reader.connect("127.0.0.1", port)
    reader.loop_start()
    time.sleep(2)
    reader.disconnect()
    return f"session {kept[0]}, {heard}"
def absence(port):
    visit(port)
    time.sleep(1)
    publish.single("door", "open", 1, hostname="127.0.0.1", port=port, auth={"username": "door"})
    time.sleep(3)
    return visit(port)
async def run(is_open):
    port = socket.create_server(("127.0.0.1", 0)).getsockname()[1]
    broker = Broker({
        "listeners": {"default": {"type": "tcp", "bind": f"127.0.0.1:{port}"}},
        "plugins": {"amqtt.plugins.authentication.AnonymousAuthPlugin": {"allow_anonymous": is_open}},
    })
    await broker.start()
    seen = await asyncio.to_thread(absence, port)
    await broker.shutdown()
    return f"allow_anonymous {is_open}: {seen}"
print("; ".join(asyncio.run(run(is_open)) for is_open in (False, True)))
END
)
echo "$seen"
[ "$seen" = "allow_anonymous False: session True, ['open']; allow_anonymous True: session False, []" ]
