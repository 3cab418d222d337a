#!/usr/bin/env bash
# sep2tools 0.3.3, PyPI.
# Standard:  OCPP and IEEE 2030.5
# Guess:     A battery in Sydney that charges for two hours from 1:30 on 4 October 2026 stops at 4:30, because clocks advance from 2:00 to 3:00 that night (IEEE 2030.5, DERControl: start in UTC, duration in seconds).
# Behavior:  The duration is added to the local time, so charging ends at 3:30, after one hour. A week later, 3:30 is correct.
# Output:    4 October 01:30-03:30, 11 October 01:30-03:30
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check sep2tools==0.3.3
seen=$("$folder/bin/python" - <<'END'
from datetime import datetime, timezone
from dateutil.tz import gettz
from sep2tools.times import event_time_range
def charging(*start):
    first, last = event_time_range(int(datetime(*start, tzinfo=timezone.utc).timestamp()), 7200, gettz("Australia/Sydney"))
    return f"{first.day} October {first:%H:%M}-{last:%H:%M}"
print(f"{charging(2026, 10, 3, 15, 30)}, {charging(2026, 10, 10, 14, 30)}")
END
)
echo "$seen"
[ "$seen" = '4 October 01:30-03:30, 11 October 01:30-03:30' ]
