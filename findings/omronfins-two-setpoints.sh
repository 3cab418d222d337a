#!/usr/bin/env bash
# omronfins 1.0.3, PyPI.
# Standard:  PLCs (S7, FINS, PLCopen)
# Guess:     The two setpoints 21.5 and 8.25 (REAL, two words each) are read back from an Omron PLC in the order in which they were written, as two integers are.
# Behavior:  Writing reverses the words of each value, but reading reverses the words of the whole response. The setpoints come back swapped.
# Output:    SHORT 215 83, FLOAT 8.25 21.5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check omronfins==1.0.3
seen=$("$folder/bin/python" - <<'END'
from omronfins.datacreator import DataCreator
def pass_on(kind, *values):
    plc = DataCreator()
    command = plc.command_write_mem_area(plc.DM_WORD, 100, 0, len(values), [(value, kind) for value in values])
    memory = command[-len(values) * kind[1]:]
    return " ".join(str(value) for value in plc.decode_read_data(bytes(14) + memory, kind)[1])
print(f"SHORT {pass_on(DataCreator.SHORT, 215, 83)}, FLOAT {pass_on(DataCreator.FLOAT, 21.5, 8.25)}")
END
)
echo "$seen"
[ "$seen" = 'SHORT 215 83, FLOAT 8.25 21.5' ]
