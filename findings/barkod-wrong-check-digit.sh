#!/usr/bin/env bash
# barkod 0.1.2, PyPI.
# Standard:  GS1 and EPCIS
# Guess:     A GTIN with a wrong check digit is invalid, so store_form rejects 4006381333930 (the valid number ends in 931).
# Behavior:  The number is accepted, so each typing error gives a product another stored form. key(), which omits the check digit, is the same for both numbers.
# Output:    04006381333930 True
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check barkod==0.1.2
seen=$("$folder/bin/python" - <<'END'
import barkod
print(barkod.store_form("4006381333930"), barkod.key("4006381333930") == barkod.key("4006381333931"))
END
)
echo "$seen"
[ "$seen" = '04006381333930 True' ]
