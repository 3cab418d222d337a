#!/usr/bin/env bash
# mqtt-spb-wrapper 2.1.2 and amqtt 0.12.1, PyPI.
# Standard:  Sparkplug B
# Guess:     An edge node's birth certificate has the same bdSeq as its last will (Sparkplug 3.0, NBIRTH), so a host can match a death certificate to the session.
# Behavior:  The birth certificate has the next number. The death certificate appears to belong to an earlier session, so a host that compares them keeps the node online.
# Output:    NBIRTH 1, NDEATH 0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check mqtt-spb-wrapper==2.1.2 amqtt==0.12.1
cd "$folder"
seen=$(timeout 120 "$folder/bin/python" -W ignore - <<'END'
import asyncio, socket, sys
from amqtt.broker import Broker
from amqtt.client import MQTTClient
from mqtt_spb_wrapper.spb_protobuf.sparkplug_b_pb2 import Payload
port = socket.create_server(("127.0.0.1", 0)).getsockname()[1]
EDGE = f"""
import time
from mqtt_spb_wrapper import MqttSpbEntityEdgeNode
node = MqttSpbEntityEdgeNode("plant", "line")
node.data.set_value("Temperature", 21.5)
node.connect("127.0.0.1", {port})
node.publish_birth()
time.sleep(60)
"""
async def hear(host):
    message = await host.deliver_message()
    number = next(metric.long_value for metric in Payload.FromString(bytes(message.data)).metrics if metric.name == "bdSeq")
    return f"{message.topic.split('/')[2]} {number}"
async def main():
    broker = Broker({"listeners": {"default": {"type": "tcp", "bind": f"127.0.0.1:{port}"}}})
    await broker.start()
    host = MQTTClient(config={"auto_reconnect": False})
    await host.connect(f"mqtt://127.0.0.1:{port}")
    await host.subscribe([("spBv1.0/plant/+/line", 0)])
    edge = await asyncio.create_subprocess_exec(sys.executable, "-c", EDGE)
    birth = await hear(host)
    edge.kill()  # Simulate a power loss.
    print(f"{birth}, {await hear(host)}")
    await host.disconnect()
    await broker.shutdown()
asyncio.run(main())
END
)
echo "$seen"
[ "$seen" = 'NBIRTH 1, NDEATH 0' ]
