#!/usr/bin/env bash
# epcdltranslator 1.0.0 and gtin 1.3.1649173518, PyPI.
# Standard:  GS1 and EPCIS
# Guess:     A shipment number (GSIN) has 17 digits in a GS1 Digital Link, as it does elsewhere: 9521321123456789 and the check digit 6.
# Behavior:  The check digit is computed by a library for product numbers, which keeps 14 digits. The shipment's link is invalid, while a product's link is correct.
# Output:    01/09506000134352/10/L7 402/15213211237896
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check epcdltranslator==1.0.0 gtin==1.3.1649173518
seen=$("$folder/bin/python" - <<'END'
from epcdltranslator import epcDLTranslator
links = [epcDLTranslator(urn) for urn in ("urn:epc:class:lgtin:9506000.013435.L7", "urn:epc:id:gsin:9521321.123456789")]
print(*[link.removeprefix("https://id.gs1.org/") for link in links])
END
)
echo "$seen"
[ "$seen" = '01/09506000134352/10/L7 402/15213211237896' ]
