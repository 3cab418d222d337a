#!/usr/bin/env bash
# can-j1939 2.0.12, PyPI.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     A request to clear a truck's manufacturer-specific fault 520200 contains 08 f0, and the upper three bits, e0, in the last byte (SAE J1939-73, DM22).
# Behavior:  The upper three bits are lost, so the request clears fault 61448. Messages that report faults include these bits.
# Output:    reported 08f0e4, cleared 08f004
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check can-j1939==2.0.12
seen=$("$folder/bin/python" - <<'END'
from j1939 import DTC, Dm22
class Truck:
    def send_pgn(self, page, format, address, priority, data):
        self.sent = bytes(data[5:]).hex()
truck = Truck()
Dm22(truck).request_clear_act_dtc(0, 520200, 4)
print(f"reported {DTC(spn=520200, fmi=4).dtc.to_bytes(4, 'little')[:3].hex()}, cleared {truck.sent}")
END
)
echo "$seen"
[ "$seen" = 'reported 08f0e4, cleared 08f004' ]
