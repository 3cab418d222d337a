#!/usr/bin/env bash
# msconsconverter 2.0.0, PyPI.
# Standard:  EDIFACT and X12
# Guess:     An MSCONS message with 1.5 kWh in one quarter hour and 2.5 kWh in the next yields two values, each with its time range.
# Behavior:  It yields seven values. After the first value, every remaining segment adds another, with the times parsed so far.
# Output:    0000-0015 1.5, 0000-0015 2.5, 0015-0015 2.5, 0015-0030 2.5, 0015-0030 2.5, 0015-0030 2.5, 0015-0030 2.5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check --no-deps msconsconverter==2.0.0
cd "$folder"
seen=$("$folder/bin/python" - 2>/dev/null <<'END'
import logging
from msconsconverter import MSCONSConverter
def quarter(value, start, end):
    return f"QTY+220:{value}'DTM+163:20261204{start}?+00:303'DTM+164:20261204{end}?+00:303'"
head = "UNB+UNOC:3+A:500+B:500+261204:1230+1'UNH+1+MSCONS:D:04B:UN:2.3'BGM+7+1+9'LOC+172+AT001'LIN+1'"
with open("message", "w") as file:
    file.write(head + quarter(1.5, "0000", "0015") + quarter(2.5, "0015", "0030") + "UNT+11+1'UNZ+1+1'")
values = MSCONSConverter(".", logging.getLogger()).parse_mscons("message")["qty"]["AT001"]
print(*[f"{start[8:12]}-{end[8:12]} {value}" for value, start, end in values], sep=", ")
END
)
echo "$seen"
[ "$seen" = '0000-0015 1.5, 0000-0015 2.5, 0015-0015 2.5, 0015-0030 2.5, 0015-0030 2.5, 0015-0030 2.5, 0015-0030 2.5' ]
