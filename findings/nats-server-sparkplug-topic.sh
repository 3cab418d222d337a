#!/usr/bin/env bash
# nats-server 2.9.10, Debian 12; paho-mqtt 2.2.0, PyPI.
# Standard:  Sparkplug B
# Guess:     An MQTT 3.1.1 broker can carry Sparkplug B, whose topics all start with spBv1.0.
# Behavior:  A subscription is rejected (0x80) if its topic contains a dot, or a space as in zigbee2mqtt room names.
# Output:    spBv1.0/plant/NDATA/line 0x80, zigbee2mqtt/living room 0x80, zigbee2mqtt/kitchen 0x01
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check paho-mqtt==2.2.0
cd "$folder"
apt-get download -qq -o APT::Sandbox::User="$(id -un)" 'nats-server=2.9.10-*'
dpkg -x nats-server_*.deb .
free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }
port=$(free_port)
cat >nats.conf <<END
server_name: broker
listen: "127.0.0.1:$(free_port)"
jetstream { store_dir: "$folder" }
mqtt { listen: "127.0.0.1:$port" }
END
usr/sbin/nats-server -c nats.conf >log 2>&1 &
timeout 60 sh -c 'until grep -qs "Server is ready" log; do sleep 0.2; done'
seen=$(timeout 120 "$folder/bin/python" -W ignore - "$port" <<'END'
import queue, sys
from paho.mqtt import client as mqtt
reader, codes = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2), queue.Queue()
reader.on_subscribe = lambda _, __, number, reasons, properties: codes.put(reasons[0].value)
reader.connect("127.0.0.1", int(sys.argv[1]))
reader.loop_start()
def subscribe(topic):
    reader.subscribe(topic, 1)
    return f"{topic} {codes.get():#04x}"
print(", ".join(map(subscribe, ["spBv1.0/plant/NDATA/line", "zigbee2mqtt/living room", "zigbee2mqtt/kitchen"])))
END
)
echo "$seen"
[ "$seen" = 'spBv1.0/plant/NDATA/line 0x80, zigbee2mqtt/living room 0x80, zigbee2mqtt/kitchen 0x01' ]
