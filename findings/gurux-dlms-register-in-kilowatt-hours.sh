#!/usr/bin/env bash
# gurux-dlms 1.0.203, PyPI.
# Standard:  DLMS, IEC 62056 and SML
# Guess:     A register that counts in thousands of Wh is pushed with the scaler 3, its power of ten (0f03).
# Behavior:  It is pushed with the scaler 2, like a register that counts in hundreds. The receiver gets a tenth of the energy.
# Output:    10: 0f01, 100: 0f02, 1000: 0f02, 10000: 0f04
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check gurux-dlms==1.0.203
cd "$folder"
seen=$(timeout 120 "$folder/bin/python" -W ignore - <<'END'
from gurux_dlms import GXDLMSNotify
from gurux_dlms.enums import InterfaceType, Unit
from gurux_dlms.objects import GXDLMSCaptureObject, GXDLMSPushSetup, GXDLMSRegister
def push(scaler):
    energy, setup = GXDLMSRegister("1.0.1.8.0.255"), GXDLMSPushSetup()
    energy.scaler, energy.unit = scaler, Unit.ACTIVE_ENERGY
    setup.pushObjectList.append((energy, GXDLMSCaptureObject(3, 0)))
    (frame,) = GXDLMSNotify(True, 1, 1, InterfaceType.WRAPPER).generatePushSetupMessages(None, setup)
    return f"{scaler}: {bytes(frame)[-4:-2].hex()}"  # The unit follows the scaler.
print(", ".join(map(push, (10, 100, 1000, 10000))))
END
)
echo "$seen"
[ "$seen" = '10: 0f01, 100: 0f02, 1000: 0f02, 10000: 0f04' ]
