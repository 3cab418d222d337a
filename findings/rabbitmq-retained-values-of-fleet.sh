#!/usr/bin/env bash
# rabbitmq-server 3.10.8, Debian 12, whose Erlang must be installed; paho-mqtt 2.2.0, PyPI.
# Standard:  MQTT and MQTT-SN
# Guess:     A client that subscribes to all rooms receives the retained value of each (MQTT 3.1.1, 3.3.1.3).
# Behavior:  Only a subscription to the exact topic receives the retained value. Wildcard subscriptions are granted but receive none.
# Output:    rooms/kitchen ['21.5'], rooms/+ [], rooms/# []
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
publish.single("rooms/kitchen", "21.5", 1, retain=True, hostname="127.0.0.1", port=port)
time.sleep(1)
def retained(topic):
    reader, granted, heard = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2), queue.Queue(), []
    reader.on_connect = lambda *_: reader.subscribe(topic, 1)
    reader.on_subscribe = lambda _, __, number, reasons, properties: granted.put(reasons[0].value)
    reader.on_message = lambda _, __, message: heard.append(message.payload.decode())
    reader.connect("127.0.0.1", port)
    reader.loop_start()
    assert granted.get() == 1
    time.sleep(3)
    return f"{topic} {heard}"
print(", ".join(map(retained, ["rooms/kitchen", "rooms/+", "rooms/#"])))
END
)
echo "$seen"
[ "$seen" = "rooms/kitchen ['21.5'], rooms/+ [], rooms/# []" ]
