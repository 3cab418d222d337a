#!/usr/bin/env bash
# epcpy 0.1.8, PyPI.
# Standard:  GS1 and EPCIS
# Guess:     An SGLN with the extension 0, which means no extension, is the plain GLN (414)9521321000018.
# Behavior:  The 0 is written as an extension, AI (254), so one location has two element strings.
# Output:    (414)9521321000018(254)0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check epcpy==0.1.8
seen=$("$folder/bin/python" - <<'END'
import epcpy
print(epcpy.epc_pure_identity_to_gs1_element_string("urn:epc:id:sgln:9521321.00001.0"))
END
)
echo "$seen"
[ "$seen" = '(414)9521321000018(254)0' ]
