#!/usr/bin/env bash
# mqtt-spb-wrapper 2.1.2, PyPI.
# Standard:  Sparkplug B
# Guess:     A metric has the same name in data messages as in the birth certificate that announced it (Sparkplug 3.0, DBIRTH).
# Behavior:  The birth certificate prefixes the name with DATA/, but data messages do not. No alias links the two names.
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
