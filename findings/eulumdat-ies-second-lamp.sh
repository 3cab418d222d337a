#!/usr/bin/env bash
# eulumdat-ies 1.1.0, PyPI.
# Standard:  Lighting data (EULUMDAT, IES)
# Guess:     A luminaire with 200 cd per 1000 lm has 1200 cd at 6000 lm with either one or two lamps, because EULUMDAT states the total flux of all lamps (item 26c).
# Behavior:  The flux is multiplied by the number of lamps, so the luminaire with two lamps is twice as bright in the IES file.
# Output:    1 lamp 1200.000 cd, 2 lamps 2400.000 cd
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check eulumdat-ies==1.1.0 eulumdat-py==1.0.0
seen=$("$folder/bin/python" - <<'END'
from eulumdat_ies import ldt_to_ies
from pyldt import Ldt, LdtHeader
def convert(lamps):
    header = LdtHeader(mc=1, ng=2, num_lamps=[lamps], lamp_flux=[6000.0], lamp_watt=[60.0], c_angles=[0.0], g_angles=[0.0, 90.0])
    return ldt_to_ies(Ldt(header, [[200.0, 0.0]])).split()[-2]
print(f"1 lamp {convert(1)} cd, 2 lamps {convert(2)} cd")
END
)
echo "$seen"
[ "$seen" = '1 lamp 1200.000 cd, 2 lamps 2400.000 cd' ]
