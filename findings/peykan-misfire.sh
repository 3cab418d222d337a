#!/usr/bin/env bash
# peykan 0.2.1, PyPI.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     A car with the fault P0301 responds to service 03 on CAN with 43 01 0301, which is the number of faults followed by the faults (SAE J1979).
# Behavior:  The count is parsed as part of the first fault, which becomes P0103. With two faults, both are wrong.
# Output:    P0301 read as P0103, P0301 P0420 read as P0203 P0104
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check --no-deps peykan==0.2.1
seen=$("$folder/bin/python" - <<'END'
from peykan import obd
def read(*faults):
    answer = bytes([0x43, len(faults)]) + b"".join(bytes.fromhex(fault[1:]) for fault in faults)
    frame = bytes([len(answer)]) + answer
    found = obd.decode_response(*obd.parse_response(frame))["dtcs"]
    return f"{' '.join(faults)} read as {' '.join(found)}"
print(read("P0301"), read("P0301", "P0420"), sep=", ")
END
)
echo "$seen"
[ "$seen" = 'P0301 read as P0103, P0301 P0420 read as P0203 P0104' ]
