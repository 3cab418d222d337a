#!/usr/bin/env bash
# comtrade 0.2.0, PyPI.
# Standard:  Data logger files
# Guess:     A fault recorder's missing sample is read as NaN, both in the 1999 format (99999) and in the 2013 format (an empty field, C37.111-2013, 8.4).
# Behavior:  The empty field causes the whole recording to be rejected.
# Output:    1999 [10.0, nan, -10.0], 2013 ValueError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check comtrade==0.2.0
seen=$("$folder/bin/python" - <<'END'
from comtrade import Comtrade
def read(year, missing, *more):
    channel = "1,Voltage,A,,V,0.1,0,0,-32767,32767,1000,1,P"
    times = ["04/07/2026,12:30:15.000000", "04/07/2026,12:30:15.001000"]
    setup = [f"Station,1,{year}", "1,1A,0D", channel, "50", "1", "1000,3", *times, "ASCII", "1", *more]
    recording = Comtrade()
    try:
        recording.read("\n".join(setup), f"1,0,100\n2,1000,{missing}\n3,2000,-100\n")
        return list(recording.analog[0])
    except ValueError as error:
        return type(error).__name__
print(f'1999 {read(1999, "99999")}, 2013 {read(2013, "", "0,0", "0,0")}')
END
)
echo "$seen"
[ "$seen" = '1999 [10.0, nan, -10.0], 2013 ValueError' ]
