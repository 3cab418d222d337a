#!/usr/bin/env bash
# nats-server 2.9.10, Debian 12; paho-mqtt 2.2.0, PyPI.
# Standard:  MQTT and MQTT-SN
# Guess:     A subscriber that reconnects receives its unacknowledged messages before newer ones (MQTT 3.1.1, 4.4 and 4.6), so the last message is the door's current state.
# Behavior:  The newer message arrives immediately, and the older one arrives after its acknowledgment timeout of 30 s. A closed door appears to be open.
# Output:    closed, open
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
import queue, sys, time
from paho.mqtt import client as mqtt, publish
port, heard = int(sys.argv[1]), queue.Queue()
def connect(acknowledges):
    reader = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, "reader", clean_session=False, manual_ack=not acknowledges)
    reader.on_message = lambda _, __, message: heard.put(message.payload.decode())
    reader.connect("127.0.0.1", port)
    reader.loop_start()
    return reader
reader = connect(acknowledges=False)
reader.subscribe("door", 1)
time.sleep(2)
publish.single("door", "open", 1, hostname="127.0.0.1", port=port)
heard.get()
reader.disconnect()
time.sleep(1)
publish.single("door", "closed", 1, hostname="127.0.0.1", port=port)
reader = connect(acknowledges=True)
print(f"{heard.get()}, {heard.get()}")
END
)
echo "$seen"
[ "$seen" = 'closed, open' ]
