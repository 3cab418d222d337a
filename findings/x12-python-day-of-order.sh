#!/usr/bin/env bash
# x12-python 0.1.0, PyPI.
# Standard:  EDIFACT and X12
# Guess:     A purchase order (X12 850) dated 4 July 2026 keeps its date (BEG05) when it is parsed and written again.
# Behavior:  The date is not parsed, and the fixed date 27 November 2023 is written instead.
# Output:    BEG*00*SA*PO7**20260704 -> BEG*00*SA*PO7**20231127
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check x12-python==0.1.0
seen=$("$folder/bin/python" - <<'END'
from x12 import Delimiters, Generator, Parser
from x12.transactions.supply_chain import PurchaseOrder850
begin = "BEG*00*SA*PO7**20260704"
order = f"ST*850*0001~{begin}~PO1*1*10*EA*2.50**UP*036000291452~CTT*1~SE*5*0001~"
envelope = Generator()
interchange = envelope.generate_isa("BUYER", "SELLER") + envelope.generate_gs("PO", "BUYER", "SELLER") + order + "GE*1*1~IEA*1*000000001~"
read = Parser().parse(interchange).functional_groups[0].transactions[0]
written = PurchaseOrder850.from_transaction(read).to_edi(Delimiters())
print(f"{begin} -> {written.split('~')[0]}")
END
)
echo "$seen"
[ "$seen" = 'BEG*00*SA*PO7**20260704 -> BEG*00*SA*PO7**20231127' ]
