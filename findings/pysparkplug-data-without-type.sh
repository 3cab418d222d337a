#!/usr/bin/env bash
# pysparkplug 0.6.1, PyPI.
# Standard:  Sparkplug B
# Guess:     Every metric in a Sparkplug DATA message includes its type, so -6 can be decoded without the birth certificate.
# Behavior:  DATA messages omit the type. An Int8 of -6 is sent as int_value 250 (50 fa01), and only the birth certificate shows that it is signed.
# Output:    080112071001180150fa011801
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check pysparkplug==0.6.1
seen=$("$folder/bin/python" - <<'END'
from pysparkplug import DataType, Metric, NData
metric = Metric(timestamp=1, name=None, datatype=DataType.INT8, value=-6, alias=1)
print(NData(timestamp=1, seq=1, metrics=(metric,)).encode().hex())
END
)
echo "$seen"
[ "$seen" = '080112071001180150fa011801' ]
