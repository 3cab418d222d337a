#!/usr/bin/env bash
# dsmr-parser 1.11.2, PyPI.
# Standard:  DLMS, IEC 62056 and SML
# Guess:     The letter W marks standard time, which Nordic meters keep all year. With the specification SWEDEN, 260701120000W is 11:00 UTC.
# Behavior:  The letter counts only in the repeated hour. Otherwise the daylight saving time of Amsterdam applies, so each summer reading is an hour early.
# Output:    10:00
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check dsmr-parser==1.11.2
seen=$("$folder/bin/python" - <<'END'
from dsmr_parser import parsers, telegram_specifications
text = "/ELL5meter\r\n\r\n0-0:1.0.0(260701120000W)\r\n1-0:1.8.0(00006678.394*kWh)\r\n!"
text += f"{parsers.TelegramParser.crc16(text):04X}\r\n"
print(parsers.TelegramParser(telegram_specifications.SWEDEN).parse(text).P1_MESSAGE_TIMESTAMP.value.strftime("%H:%M"))
END
)
echo "$seen"
[ "$seen" = '10:00' ]
