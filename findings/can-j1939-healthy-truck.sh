#!/usr/bin/env bash
# can-j1939 2.0.12, PyPI.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     A truck without faults sends zeros in place of the first fault (SAE J1939-73, DM1), and its fault list is empty.
# Behavior:  The zeros are parsed as fault number 0. A healthy truck has as many faults as one with low oil pressure (100).
# Output:    healthy [0], low oil [100]
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check can-j1939==2.0.12
seen=$("$folder/bin/python" - <<'END'
from j1939 import Dm1, ParameterGroupNumber
class Truck:
    def subscribe(self, receive):
        self.receive = receive
def read(message):
    truck, seen = Truck(), []
    Dm1(truck).subscribe(lambda sender, lamps, faults, time: seen.extend(fault["spn"] for fault in faults))
    truck.receive(6, ParameterGroupNumber.PGN.DM01, 0, 0.0, bytes.fromhex(message))
    return seen
print(f'healthy {read("00ff00000000ffff")}, low oil {read("04ff64000101ffff")}')
END
)
echo "$seen"
[ "$seen" = 'healthy [0], low oil [100]' ]
