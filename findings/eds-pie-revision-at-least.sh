#!/usr/bin/env bash
# eds-pie 1.2.0, PyPI.
# Standard:  EtherNet/IP
# Guess:     A valve's revision 3 in its data sheet (CIP EDS) compares as greater than 2 and as at least 2.
# Behavior:  The operator >= behaves as "at most". Revision 3 is greater than 2 and at least 4, but not at least 2.
# Output:    3 > 2 True, 3 >= 2 False, 3 >= 4 True
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check eds-pie==1.2.0
seen=$("$folder/bin/python" - 2> /dev/null <<'END'
from eds_pie.eds_pie import CIP_EDS
sheet = CIP_EDS("""[File]
DescText = "Valve"; CreateDate = 07-04-2026; CreateTime = 12:30:00; Revision = 1.1;
[Device]
VendCode = 65535; VendName = "Works"; ProdType = 43; ProdTypeStr = "Valve"; ProdCode = 12; MajRev = 3; MinRev = 1; ProdName = "Valve";
[Device Classification]
Class1 = EtherNetIP;
""")
revision = sheet.get_field("Device", "MajRev", 0).data
print(f"{revision} > 2 {revision > 2}, {revision} >= 2 {revision >= 2}, {revision} >= 4 {revision >= 4}")
END
)
echo "$seen"
[ "$seen" = '3 > 2 True, 3 >= 2 False, 3 >= 4 True' ]
