#!/usr/bin/env bash
# asyncua 2.1.0, PyPI.
# Standard:  OPC UA
# Guess:     A UADP message encodes the type of its publisher ID as in OPC UA Part 14: 1 for UInt16, 2 for UInt32, 3 for UInt64 and 4 for String.
# Behavior:  A UInt64 is sent as type 6, which is reserved.
# Output:    1 2 6 4
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check asyncua==2.1.0
seen=$("$folder/bin/python" - <<'END'
from asyncua import ua
from asyncua.pubsub.uadp import UadpDataSetKeepAlive, UadpHeader, UadpNetworkMessage
publishers = ua.UInt16(7), ua.UInt32(7), ua.UInt64(7), ua.String("mill")
print(*(UadpNetworkMessage(UadpHeader(one), Payload=[UadpDataSetKeepAlive()]).to_binary()[1] & 7 for one in publishers))
END
)
echo "$seen"
[ "$seen" = '1 2 6 4' ]
