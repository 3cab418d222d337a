#!/usr/bin/env bash
# rabbitmq-server 3.10.8, Debian 12, whose Erlang must be installed; paho-mqtt 2.2.0, PyPI.
# Standard:  MQTT and MQTT-SN
# Guess:     A dot is an ordinary character in an MQTT topic, so rooms/+ matches room 2.14 and topics arrive unchanged.
# Behavior:  A dot is treated as a level separator and arrives as a slash. The filter rooms/+ does not match the room, and Sparkplug's spBv1.0 becomes spBv1/0.
# Output:    rooms/+ ['rooms/hall'], rooms/# ['rooms/2/14', 'rooms/hall'], spBv1.0/# ['spBv1/0/plant/NDATA/line']
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check paho-mqtt==2.2.0
cd "$folder"
apt-get download -qq -o APT::Sandbox::User="$(id -un)" 'rabbitmq-server=3.10.8-*'
dpkg -x rabbitmq-server_*.deb .
free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }
mqtt=$(free_port) amqp=$(free_port) names=$(free_port)
printf '%s\n' "mqtt.listeners.tcp.1 = 127.0.0.1:$mqtt" "listeners.tcp.1 = 127.0.0.1:$amqp" >rabbitmq.conf
echo '[rabbitmq_mqtt].' >plugins
epmd -address 127.0.0.1 -port "$names" &
HOME=$folder ERL_EPMD_PORT=$names RUNNING_UNDER_SYSTEMD=true RABBITMQ_NODENAME=finding@localhost RABBITMQ_DIST_PORT=$(free_port) \
  RABBITMQ_CONF_ENV_FILE=/dev/null RABBITMQ_CONFIG_FILE=$folder/rabbitmq.conf RABBITMQ_ENABLED_PLUGINS_FILE=$folder/plugins \
  RABBITMQ_MNESIA_BASE=$folder/data RABBITMQ_LOG_BASE=$folder/logs usr/lib/rabbitmq/lib/rabbitmq_server-3.10.8/sbin/rabbitmq-server >log 2>&1 &
timeout 300 sh -c 'until grep -qs "completed with" log; do sleep 1; done'
seen=$(timeout 120 "$folder/bin/python" -W ignore - "$mqtt" "$amqp" <<'END'
import queue, sys, time
from paho.mqtt import client as mqtt, publish
port = int(sys.argv[1])
def hears(topic):
    reader, granted, heard = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2), queue.Queue(), []
    reader.on_connect = lambda *_: reader.subscribe(topic, 1)
    reader.on_subscribe = lambda *_: granted.put(True)
    reader.on_message = lambda _, __, message: heard.append(message.topic)
    reader.connect("127.0.0.1", port)
    reader.loop_start()
    granted.get()
    publish.multiple([(name, "", 1) for name in ("rooms/2.14", "rooms/hall", "spBv1.0/plant/NDATA/line")], "127.0.0.1", port)
    time.sleep(3)
    return f"{topic} {heard}"
print(", ".join(map(hears, ["rooms/+", "rooms/#", "spBv1.0/#"])))
END
)
echo "$seen"
[ "$seen" = "rooms/+ ['rooms/hall'], rooms/# ['rooms/2/14', 'rooms/hall'], spBv1.0/# ['spBv1/0/plant/NDATA/line']" ]
