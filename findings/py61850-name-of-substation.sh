#!/usr/bin/env bash
# py61850 0.4.0, PyPI.
# Standard:  IEC 60870, IEC 61850 and DNP3
# Guess:     The substation name Zürich survives a round trip, because IEC 61850-8-1 uses MMS strings in UTF-8 and the library writes them that way.
# Behavior:  The strings are read as Latin-1, so the name becomes ZÃ¼rich, with an extra character.
# Output:    Berlin Z\xc3\xbcrich
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check py61850==0.4.0
seen=$("$folder/bin/python" - <<'END'
from py61850.core import ber
from py61850.core.data import decode_data, encode_mms_string
def pass_on(name):
    tag, value, _ = ber.read_tlv(encode_mms_string(name))
    return decode_data(tag, value).encode("unicode_escape").decode()
print(pass_on("Berlin"), pass_on("Z\u00fcrich"))
END
)
echo "$seen"
[ "$seen" = 'Berlin Z\xc3\xbcrich' ]
