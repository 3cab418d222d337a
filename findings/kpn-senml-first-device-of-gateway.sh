#!/usr/bin/env bash
# kpn-senml 1.0.1, PyPI.
# Standard:  SenML and LwM2M
# Guess:     A gateway's pack that contains the packs of two devices names both devices, as cellar/t and attic/t.
# Behavior:  The gateway's name replaces the first device's name, so that device's values cannot be distinguished from the gateway's.
# Output:    gateway/t attic/t
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check kpn-senml==1.0.1
seen=$("$folder/bin/python" - <<'END'
import json
from kpn_senml import SenmlPack, SenmlRecord
gateway = SenmlPack("gateway/")
for name, degrees in (("cellar/", 8), ("attic/", 31)):
    device = SenmlPack(name)
    device.add(SenmlRecord("t", value=degrees, unit="Cel"))
    gateway.add(device)
print(*(record["bn"] + record["n"] for record in json.loads(gateway.to_json())))
END
)
echo "$seen"
[ "$seen" = 'gateway/t attic/t' ]
