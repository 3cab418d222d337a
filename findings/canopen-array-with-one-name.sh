#!/usr/bin/env bash
# canopen 2.4.1, PyPI.
# Standard:  CAN, J1939 and vehicle diagnostics
# Guess:     A device's EDS file may describe an array in compact form and name only some of its entries (CiA 306, compact storage).
# Behavior:  The names are assumed to start at 1 and have no gaps. If only the second of three entries has a name, the whole file is rejected.
# Output:    1 Cellar Cellar_2, 2 NoOptionError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check canopen==2.4.1
seen=$("$folder/bin/python" - "$folder/device.eds" <<'END'
import sys, canopen
def read(named):
    with open(sys.argv[1], "w") as file:
        file.write("[DeviceInfo]\nVendorName=Example\n[2000]\nParameterName=Temperature\nObjectType=0x8\nDataType=0x0003\nAccessType=ro\nCompactSubObj=3\n")
        file.write(f"[2000Name]\nNrOfEntries=1\n{named}=Cellar\n")
    try:
        array = canopen.import_od(sys.argv[1])[0x2000]
        return f"{array[1].name} {array[2].name}"
    except Exception as error:
        return type(error).__name__
print(", ".join(f"{named} {read(named)}" for named in (1, 2)))
END
)
echo "$seen"
[ "$seen" = '1 Cellar Cellar_2, 2 NoOptionError' ]
