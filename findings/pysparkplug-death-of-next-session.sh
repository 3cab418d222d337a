#!/usr/bin/env bash
# pysparkplug 0.6.1, PyPI. Needs mosquitto.
# Standard:  Sparkplug B
# Guess:     The NDEATH that an edge node publishes when it disconnects has the same bdSeq as its NBIRTH, so a host can match them.
# Behavior:  It has the next number, which belongs to the last will for the next connection. A host that compares the numbers ignores the NDEATH.
# Output:    NBIRTH:0 NDEATH:1
set -euo pipefail
folder=$(mktemp -d)
broker=
trap '[ -z "$broker" ] || kill "$broker"; rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pysparkplug==0.6.1 paho-mqtt==1.6.1
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
PATH=$PATH:/usr/sbin mosquitto -p "$port" >/dev/null 2>&1 &
broker=$!
for _ in $(seq 100); do (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null && break; sleep 0.1; done
seen=$("$folder/bin/python" - "$port" <<'END'
import queue, sys, time
from paho.mqtt.client import Client
from pysparkplug import EdgeNode, NBirth, NDeath
port, heard, host = int(sys.argv[1]), queue.Queue(), Client()
host.on_subscribe = lambda *_: heard.put(None)
host.on_message = lambda _, __, message: heard.put(message.payload)
host.connect("127.0.0.1", port)
host.subscribe("spBv1.0/#")
host.loop_start()
heard.get(timeout=20)
node = EdgeNode("plant", "line-1", [])
node.connect("127.0.0.1", port=port)
birth = NBirth.decode(heard.get(timeout=20))
time.sleep(1)
node.disconnect()
death = NDeath.decode(heard.get(timeout=20))
print(f"NBIRTH:{birth.metrics[0].value} NDEATH:{death.bd_seq_metric.value}")
END
)
echo "$seen"
[ "$seen" = 'NBIRTH:0 NDEATH:1' ]
