#!/usr/bin/env bash
# piccata 2.0.3, PyPI.
# Standard:  CoAP
# Guess:     A CoAP response is encoded correctly with 16-byte blocks (size 0), as it is with 32-byte blocks (size 1). For the only block, Block2 is the number 0 in zero bytes (RFC 7959, 2.2), followed by the payload.
# Behavior:  The option declares a length of one byte but has none (d1 0a instead of d0 0a). The parser reads the payload marker as its value and the temperature as options.
# Output:    size 0 d10aff32312e35 b'', size 1 d10a01ff32312e35 b'21.5'
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check piccata==2.0.3
seen=$("$folder/bin/python" -W ignore - <<'END'
from piccata.constants import ACK, CONTENT
from piccata.message import Message
def reply(size):
    message = Message(mtype=ACK, mid=1, code=CONTENT, payload=b"21.5")
    message.opt.block2 = (0, False, size)
    return f"size {size} {message.encode()[4:].hex()} {Message.decode(message.encode()).payload}"
print(f"{reply(0)}, {reply(1)}")
END
)
echo "$seen"
[ "$seen" = "size 0 d10aff32312e35 b'', size 1 d10a01ff32312e35 b'21.5'" ]
