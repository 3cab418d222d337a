#!/usr/bin/env bash
# mosquitto 2.0.11, Debian 12, whose shared libraries must be installed; paho-mqtt 2.1.0, PyPI.
# Standard:  MQTT and MQTT-SN
# Guess:     A subscriber with a Receive Maximum of 5 never has more than 5 unacknowledged messages (MQTT 5.0, 4.9), so each acknowledgment releases one more.
# Behavior:  Each acknowledgment releases 5 more queued messages. The number in flight keeps growing while the subscriber works off a backlog.
# Output:    unacknowledged messages after 0, 1, 2 and 3 acknowledgments: [5, 9, 13, 17]
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check paho-mqtt==2.1.0
cd "$folder"
apt-get download -qq -o APT::Sandbox::User="$(id -un)" 'mosquitto=2.0.11-*'
dpkg -x mosquitto_*.deb .
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
printf 'listener %s 127.0.0.1\nallow_anonymous true\nlog_dest none\n' "$port" > broker.conf
usr/sbin/mosquitto -c broker.conf &
sleep 2
seen=$(timeout 60 "$folder/bin/python" - "$port" <<'END'
import sys, threading, time
from paho.mqtt import client as mqtt, publish
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
port, granted, received = int(sys.argv[1]), threading.Event(), []
window = Properties(PacketTypes.CONNECT)
window.ReceiveMaximum = 5
reader = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5, manual_ack=True)
reader.on_connect = lambda *_: reader.subscribe("meter", 1)
reader.on_subscribe = lambda *_: granted.set()
reader.on_message = lambda _, __, message: received.append(message.mid)
reader.connect("127.0.0.1", port, properties=window)
reader.loop_start()
granted.wait()
publish.multiple([("meter", str(reading), 1) for reading in range(40)], "127.0.0.1", port)
counts = []
for acknowledged in range(4):
    time.sleep(2)
    counts.append(len(received) - acknowledged)
    reader.ack(received[acknowledged], 1)
print(f"unacknowledged messages after 0, 1, 2 and 3 acknowledgments: {counts}")
END
)
echo "$seen"
[ "$seen" = 'unacknowledged messages after 0, 1, 2 and 3 acknowledgments: [5, 9, 13, 17]' ]
