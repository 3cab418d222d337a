#!/usr/bin/env bash
# amqtt 0.12.1 and paho-mqtt 2.2.0, PyPI.
# Standard:  MQTT and MQTT-SN
# Guess:     When a device takes over its own persistent session, only the will of the old connection can be published (MQTT 3.1.1, 3.1.2.5).
# Behavior:  The broker publishes the will of the new connection, which is still open, and never that of the old one.
# Output:    connected True, wills ['second lost']
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check --no-compile amqtt==0.12.1 paho-mqtt==2.2.0
cd "$folder"
seen=$(timeout 60 "$folder/bin/python" -W ignore - <<'END'
import asyncio, os, socket, time
from amqtt.broker import Broker
from paho.mqtt import client as mqtt
def connect(port, name, will=None):
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, name, clean_session=False, reconnect_on_failure=False)
    client.username_pw_set(name)
    if will:
        client.will_set("door/state", will, 1, retain=True)
    client.connect("127.0.0.1", port)
    client.loop_start()
    time.sleep(2)
    return client
def takeover(port):
    reader, heard = connect(port, "reader"), []
    reader.on_message = lambda _, __, message: heard.append(message.payload.decode())
    reader.subscribe("door/state", 1)
    first = connect(port, "door", "first lost")
    second = connect(port, "door", "second lost")
    time.sleep(3)
    return f"connected {second.is_connected()}, wills {heard}"
async def run():
    port = socket.create_server(("127.0.0.1", 0)).getsockname()[1]
    await Broker({
        "listeners": {"default": {"type": "tcp", "bind": f"127.0.0.1:{port}"}},
        "plugins": {"amqtt.plugins.authentication.AnonymousAuthPlugin": {"allow_anonymous": False}},
    }).start()
    print(await asyncio.to_thread(takeover, port), flush=True)
    os._exit(0)
asyncio.run(run())
END
)
echo "$seen"
[ "$seen" = "connected True, wills ['second lost']" ]
