#!/usr/bin/env bash
# epcpy 0.1.8, PyPI.
# Standard:  GS1 and EPCIS
# Guess:     The tag URI of an SSCC has its filter value after the scheme name, like other tag URIs: urn:epc:tag:sscc-96:1.9506000.1123456789.
# Behavior:  The filter and the scheme are swapped, and no other library can parse the result.
# Output:    urn:epc:tag:1:sscc-96.9506000.1123456789
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check epcpy==0.1.8
seen=$("$folder/bin/python" - <<'END'
import epcpy
from epcpy.epc_schemes import sscc
item = epcpy.epc_pure_identity_to_tag_encodable("urn:epc:id:sscc:9506000.1123456789")
print(item.tag_uri(sscc.SSCC.BinaryCodingScheme.SSCC_96, sscc.SSCCFilterValue("1")))
END
)
echo "$seen"
[ "$seen" = 'urn:epc:tag:1:sscc-96.9506000.1123456789' ]
