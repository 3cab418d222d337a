#!/usr/bin/env bash
# pydiag 1.0.2, PyPI.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     Firmware is sent to a control unit in blocks numbered from 01 to ff (ISO 14229-1, TransferData), and block 80 is confirmed like block 7f.
# Behavior:  The counter's highest bit is treated as a "suppress response" flag, which this service does not have. The library's simulated control unit receives block 00 and does not respond.
# Output:    7f arrived as 7f POSITIVE, 80 arrived as 00 TIMEOUT
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pydiag==1.0.2
seen=$("$folder/bin/python" - <<'END'
from pydiag.zuds import IsoTpTransport, ResponseCode, SimulatedECU, UdsSession, VirtualBus
bus, arrived = VirtualBus(), []
def store(block):
    arrived.append(block[0])
    return bytes([0x76, block[0]])
SimulatedECU(bus, 0x7E0, 0x7E8).register(0x36, store)
tester = UdsSession(IsoTpTransport(bus, 0x7E8, 0x7E0))
def send(counter):
    answer = tester.request(0x36, bytes([counter, 1, 2, 3]), timeout_s=8)
    return f"{counter:02x} arrived as {arrived[-1]:02x} {ResponseCode(answer.code).name}"
print(send(0x7F), send(0x80), sep=", ")
END
)
echo "$seen"
[ "$seen" = '7f arrived as 7f POSITIVE, 80 arrived as 00 TIMEOUT' ]
