#!/usr/bin/env bash
# mqtt-spb-wrapper 2.1.2, PyPI.
# Guess:     a metric has one name: what a data message reports was announced in the birth (Sparkplug 3.0, DBIRTH)
# Behaviour: the birth puts DATA/ before the name, data messages do not, and no alias ties the two together
# Output:    birth DATA/Temperature (alias False), data Temperature (alias False)
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check mqtt-spb-wrapper==2.1.2
cd "$folder"
seen=$(timeout 120 "$folder/bin/python" -W ignore - <<'END'
from mqtt_spb_wrapper import MqttSpbEntityDevice
from mqtt_spb_wrapper.spb_protobuf.sparkplug_b_pb2 import Payload
def name(payload):
    (metric,) = Payload.FromString(bytes(payload)).metrics
    return f"{metric.name} (alias {metric.HasField('alias')})"
lathe = MqttSpbEntityDevice("plant", "line", "lathe")
lathe.data.set_value("Temperature", 21.5)
birth = name(lathe.serialize_payload_birth())
lathe.data.set_value("Temperature", 22.5)
print(f"birth {birth}, data {name(lathe.serialize_payload_data())}")
END
)
echo "$seen"
[ "$seen" = 'birth DATA/Temperature (alias False), data Temperature (alias False)' ]
