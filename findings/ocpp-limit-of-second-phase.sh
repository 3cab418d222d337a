#!/usr/bin/env bash
# ocpp 2.1.0, PyPI.
# Standard:  OCPP and IEEE 2030.5
# Guess:     A charging limit for the second phase is sent under its OCPP 2.1 name, limit_L2, as in the package's own schema.
# Behavior:  The name is derived automatically from Python's limit_l2 and loses its underscore. No charging station recognizes limitL2.
# Output:    schema limit_L2, sent limitL2
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check ocpp==2.1.0
seen=$("$folder/bin/python" - <<'END'
import json, pathlib, ocpp
from ocpp.charge_point import remove_nones, serialize_as_dict, snake_to_camel_case
from ocpp.v21.datatypes import ChargingSchedulePeriodType
schema = pathlib.Path(ocpp.__path__[0], "v21/schemas/SetChargingProfileRequest.json").read_text("utf-8-sig")
known = json.loads(schema)["definitions"]["ChargingSchedulePeriodType"]["properties"]
sent = snake_to_camel_case(remove_nones(serialize_as_dict(ChargingSchedulePeriodType(start_period=0, limit_l2=10.0))))
print(f'schema {next(name for name in known if name.startswith("limit_"))}, sent {next(name for name in sent if name not in known)}')
END
)
echo "$seen"
[ "$seen" = 'schema limit_L2, sent limitL2' ]
