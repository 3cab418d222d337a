#!/usr/bin/env bash
# basyx-python-sdk 2.2.0 and aas-core3-0 1.1.4, PyPI.
# Standard:  Asset Administration Shell
# Guess:     A valve's leak of 0.0000001 is written as a valid decimal in its Asset Administration Shell, as 0.000001 is.
# Behavior:  basyx-python-sdk uses Python's notation, 1E-7. An XML Schema decimal (3.3.3) has no exponent, so aas-core3-0 rejects it.
# Output:    0.000001 valid, 1E-7 refused
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check basyx-python-sdk==2.2.0 aas-core3-0==1.1.4
seen=$("$folder/bin/python" - <<'END'
import decimal, json
from aas_core3 import jsonization, verification
from basyx.aas import model
from basyx.aas.adapter.json import AASToJsonEncoder
def pass_on(leak):
    written = model.Property("leak", model.datatypes.Decimal, decimal.Decimal(leak))
    document = json.loads(json.dumps(written, cls=AASToJsonEncoder))
    errors = list(verification.verify(jsonization.property_from_jsonable(document)))
    return f'{document["value"]} {"refused" if errors else "valid"}'
print(pass_on("0.000001"), pass_on("0.0000001"), sep=", ")
END
)
echo "$seen"
[ "$seen" = '0.000001 valid, 1E-7 refused' ]
