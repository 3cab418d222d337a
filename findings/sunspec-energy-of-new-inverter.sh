#!/usr/bin/env bash
# SunSpec's accumulators, seen through pysunspec2 1.3.7, PyPI.
# Standard:  Modbus and SunSpec
# Guess:     An inverter that has not produced any energy yet has an energy counter (WH) of 0, just as its power (W) is 0.
# Behavior:  A SunSpec accumulator of 0 means "not supported", so it is read as None until the first watt-hour.
# Output:    W 0, WH None, WH 1
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pysunspec2==1.3.7
seen=$("$folder/bin/python" - <<'END'
from sunspec2.device import Model
inverter = Model(model_id=103, data=bytes.fromhex("00670032") + bytes(100))
power, energy = inverter.points["W"], inverter.points["WH"]
seen = [f"W {power.value}", f"WH {energy.value}"]
energy.set_mb(bytes.fromhex("00000001"))
print(", ".join(seen + [f"WH {energy.value}"]))
END
)
echo "$seen"
[ "$seen" = 'W 0, WH None, WH 1' ]
