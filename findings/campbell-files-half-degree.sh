#!/usr/bin/env bash
# campbell-files 0.1.0, PyPI.
# Standard:  Data logger files
# Guess:     With guesstype=True, the temperatures in a weather station file (Campbell Scientific TOA5) are parsed as the numbers 22.0, 21.5 and -5.0.
# Behavior:  Only values without a decimal point or sign become numbers. The other values in the same column remain strings.
# Output:    [22.0, '21.5', '-5']
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check campbell-files==0.1.0
cd "$folder"
cat > field.dat <<'END'
"TOA5","Field","CR1000","11467","CR1000.Std.20","CPU:field.CR1","26243","Hour"
"TIMESTAMP","RECORD","Air"
"TS","RN","Deg C"
"","","Avg"
"2026-07-04 12:00:00",1,22
"2026-07-04 13:00:00",2,21.5
"2026-12-04 13:00:00",3,-5
END
seen=$(bin/python -c 'from campbell_files import read_cs_files; print(read_cs_files("field.dat", guesstype=True)[0][2])')
echo "$seen"
[ "$seen" = "[22.0, '21.5', '-5']" ]
