#!/usr/bin/env bash
# dlms-cosem 25.1.0, PyPI.
# Standard:  DLMS, IEC 62056 and SML
# Guess:     A meter clock in UTC (deviation 0000) yields a time in UTC, just as a clock at +02:00 (deviation ff88) yields a time with that offset.
# Behavior:  A deviation of 0 is treated as missing. The time has no zone and is written back as "not specified" (8000).
# Output:    2026-07-04T12:30:00+02:00 2026-07-04T12:30:00 8000
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check dlms-cosem==25.1.0
seen=$("$folder/bin/python" - <<'END'
from dlms_cosem.time import datetime_from_bytes, datetime_to_bytes
east, utc = (datetime_from_bytes(bytes.fromhex(f"07ea0704ff0c1e0000{deviation}00"))[0] for deviation in ("ff88", "0000"))
print(east.isoformat(), utc.isoformat(), datetime_to_bytes(utc)[9:11].hex())
END
)
echo "$seen"
[ "$seen" = '2026-07-04T12:30:00+02:00 2026-07-04T12:30:00 8000' ]
