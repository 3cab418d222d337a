#!/usr/bin/env bash
# pyocmf 0.6.0, PyPI.
# Standard:  DLMS, IEC 62056 and SML
# Guess:     In OCMF, time or energy is unusable from a reading with TX "X" on, so the check for billing reports a session that contains one.
# Behavior:  Only the begin and the end are checked. The session has no error and no warning.
# Output:    []
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pyocmf==0.6.0
seen=$("$folder/bin/python" - <<'END'
import json
from pyocmf.compliance.transaction import check_eichrecht_payload
from pyocmf.core.payload import Payload
readings = [{"TM": f"2026-12-01T{hour}:00:00,000+0100 S", "TX": reason, "RV": 300 + hour, "RI": "1-b:1.8.0", "RU": "kWh", "ST": "G"}
            for hour, reason in [(12, "B"), (13, "X"), (14, "E")]]
payload = {"FV": "1.4", "GS": "G1", "PG": "T1", "MS": "M1", "IS": False, "IT": "NONE", "RD": readings}
print(check_eichrecht_payload(Payload.model_validate_json(json.dumps(payload))))
END
)
echo "$seen"
[ "$seen" = '[]' ]
