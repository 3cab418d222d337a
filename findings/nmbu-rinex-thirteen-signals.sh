#!/usr/bin/env bash
# nmbu.rinex 1.0.1, PyPI.
# Standard:  GNSS, satellites and time
# Guess:     A RINEX file lists a satellite system's signals with 13 per line, so it needs a second line only for more than 13 (RINEX 3.04, SYS / # / OBS TYPES).
# Behavior:  A second line is also expected for exactly 13 signals. The next system's line is consumed instead, and parsing fails with a KeyError.
# Output:    12 G07 E11, 13 KeyError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check nmbu.rinex==1.0.1 numpy==2.2.6
seen=$("$folder/bin/python" - "$folder/receiver.rnx" <<'END'
import sys
from nmbu.rinex.reader import read_rinex_file
def satellites(count):
    signals = "C1C L1C D1C S1C C2W L2W D2W S2W C5Q L5Q D5Q S5Q C1L".split()[:count]
    head = [("     3.04           OBSERVATION DATA    M", "RINEX VERSION / TYPE"), (f"G{count:5} {' '.join(signals)}", "SYS / # / OBS TYPES"),
            ("E    1 C7Q", "SYS / # / OBS TYPES"), ("", "END OF HEADER")]
    rows = ["> 2026 12 04 12 00  0.0000000  0  2", "G07" + "  21000000.000  " * count, "E11  24000000.000  "]
    with open(sys.argv[1], "w") as file:
        file.write("".join(f"{value:60}{label}\n" for value, label in head) + "\n".join(rows) + "\n")
    try:
        return " ".join(sorted(read_rinex_file(sys.argv[1]).data.satellites, reverse=True))
    except KeyError as error:
        return type(error).__name__
print(", ".join(f"{count} {satellites(count)}" for count in (12, 13)))
END
)
echo "$seen"
[ "$seen" = '12 G07 E11, 13 KeyError' ]
