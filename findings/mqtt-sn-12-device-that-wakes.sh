#!/usr/bin/env bash
# mqtt-sn-12 1.0.9, PyPI.
# Standard:  MQTT and MQTT-SN
# Guess:     A sleeping client that wakes up sends a PINGREQ with its client ID (MQTT-SN 1.2, 6.14), and the library can both encode and decode this packet.
# Behavior:  An ID passed to the constructor is omitted (0216), and an ID set with set_client_id makes encode fail.
# Output:    read cellar, written 0216, set later AttributeError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check mqtt-sn-12==1.0.9
seen=$("$folder/bin/python" - <<'END'
from mqttsn12.packets import PingReqPacket
ping = PingReqPacket()
ping.decode(b"\x08\x16cellar")
read = ping.get_client_id()
written = PingReqPacket("cellar").encode().hex()
ping = PingReqPacket()
ping.set_client_id("cellar")
try:
    later = ping.encode().hex()
except AttributeError as error:
    later = type(error).__name__
print(f"read {read}, written {written}, set later {later}")
END
)
echo "$seen"
[ "$seen" = 'read cellar, written 0216, set later AttributeError' ]
