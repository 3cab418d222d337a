#!/usr/bin/env bash
# hart-protocol 2023.6.0, PyPI.
# Standard:  HART and IO-Link
# Guess:     HART command 17 writes a message of 32 six-bit characters, here CLEANED IN MAY followed by 18 spaces.
# Behavior:  Only the last 8 characters are packed. The device receives 24 @ characters and 8 spaces (shown as _).
# Output:    @@@@@@@@@@@@@@@@@@@@@@@@________
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check hart-protocol==2023.6.0
seen=$("$folder/bin/python" - <<'END'
from hart_protocol import universal
sent = universal.write_message(bytes.fromhex("3706123456"), "CLEANED IN MAY")
packed = int.from_bytes(sent[13:37], "big")
codes = [packed >> 6 * place & 63 for place in reversed(range(32))]
print("".join(chr(code + 64 if code < 32 else code) for code in codes).replace(" ", "_"))
END
)
echo "$seen"
[ "$seen" = '@@@@@@@@@@@@@@@@@@@@@@@@________' ]
