#!/usr/bin/env bash
# SxTool 1.1 and ihexsrec 0.1.9, PyPI.
# Standard:  Firmware images
# Guess:     An S-record file with 32-bit addresses ends with an S7 line that holds the start address, here 08000101. The line survives reading and writing.
# Behavior:  SxTool writes the last line as S9, which has a 16-bit address, so ihexsrec reads the start address as 0800.
# Output:    S70508000101F0 08000101, S90508000101F0 00000800
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check --no-deps SxTool==1.1 ihexsrec==0.1.9
cd "$folder"
printf '%s\n' S3090800000001020304E4 S70508000101F0 > before.srec
seen=$(bin/python - <<'END'
from ihexsrec import IHEXSREC
from sx_item import SxFile
firmware = SxFile()
firmware.fromFile("before.srec")
firmware.toFile("after.srec")
def start(name):
    return f"{open(name).read().split()[-1]} {IHEXSREC.load(name).image.entry.linear:08x}"
print(start("before.srec"), start("after.srec"), sep=", ")
END
)
echo "$seen"
[ "$seen" = 'S70508000101F0 08000101, S90508000101F0 00000800' ]
