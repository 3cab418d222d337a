#!/usr/bin/env bash
# senml 0.1.0, PyPI.
# Standard:  SenML and LwM2M
# Guess:     A second base name in a pack applies from its record onward (RFC 8428), so cellar/t is 8 and attic/t is 31.
# Behavior:  Only the first record's base name is used, so both temperatures are attributed to the cellar.
# Output:    cellar/t=8.0 cellar/t=31.0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check --no-deps senml==0.1.0 attrs==25.4.0
seen=$("$folder/bin/python" - <<'END'
from senml import SenMLDocument
pack = SenMLDocument.from_json([{"bn": "cellar/", "n": "t", "v": 8}, {"bn": "attic/", "n": "t", "v": 31}])
records = [record.to_absolute(pack.base) for record in pack.measurements]
print(*(f"{record.name}={record.value}" for record in records))
END
)
echo "$seen"
[ "$seen" = 'cellar/t=8.0 cellar/t=31.0' ]
