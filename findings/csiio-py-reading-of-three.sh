#!/usr/bin/env bash
# csiio-py 0.4.0, PyPI.
# Standard:  Data logger files
# Guess:     A weather station's records (Campbell Scientific CSIXML) yield the same table for any first record number: 3 mm of rain and then 0, at 21.5 and 21.8 °C.
# Behavior:  A first value that equals the record number is mistaken for that number. Record 3 has 21.5 mm of rain, and no record has a temperature.
# Output:    from 1: Rain 3 0, Air 21.5 21.8; from 3: Rain 21.5 0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check csiio-py==0.4.0
cd "$folder"
seen=$(bin/python - <<'END'
from csiio import read_csi_files
def read(first):
    with open("field.xml", "w") as file:
        file.write(f"""<?xml version="1.0" standalone="yes"?>
<csixml version="1.0">
<head><environment><station-name>Field</station-name><table-name>Hour</table-name></environment>
<fields><field name="Rain" type="xsd:float"/><field name="Air" type="xsd:float"/></fields></head>
<data><r time="2026-07-04T12:00:00" no="{first}"><v1>3</v1><v2>21.5</v2></r>
<r time="2026-07-04T13:00:00" no="{first + 1}"><v1>0</v1><v2>21.8</v2></r></data></csixml>""")
    table = read_csi_files("field.xml")[0]
    return f"from {first}: " + ", ".join(f'{name} {" ".join(table[name])}' for name in table.columns[1:])
print("; ".join(map(read, [1, 3])))
END
)
echo "$seen"
[ "$seen" = 'from 1: Rain 3 0, Air 21.5 21.8; from 3: Rain 21.5 0' ]
