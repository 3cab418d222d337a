#!/usr/bin/env bash
# pamqp 4.0.1, PyPI.
# Standard:  AMQP
# Guess:     The meter reading 123456789.5 in a message header arrives unchanged, because Python floats are doubles and AMQP tables have a double type (d).
# Behavior:  It is sent in single precision (f), so the receiver gets 123456792.0. A map coordinate also shifts.
# Output:    f 123456792.0, f 52.516273498535156
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pamqp==4.0.1
seen=$("$folder/bin/python" - <<'END'
from pamqp import decode, encode
sent = [encode.encode_table_value(value) for value in (123456789.5, 52.5162746)]
print(", ".join(f"{value[:1].decode()} {decode.embedded_value(value)[1]}" for value in sent))
END
)
echo "$seen"
[ "$seen" = 'f 123456792.0, f 52.516273498535156' ]
