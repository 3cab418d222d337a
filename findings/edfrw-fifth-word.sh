#!/usr/bin/env bash
# edfrw 1.0.0, PyPI.
# Standard:  Data logger files
# Guess:     A hospital may append more subfields to a patient's code, sex, birth date and name (EDF+, 2.1.3.3), and the recording remains readable.
# Behavior:  With a fifth word, the patient field is "not understood" and the whole recording is unreadable.
# Output:    MCH-0234567 F 02-May-1951 Haagse_Harry, EdfHeaderException
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check edfrw==1.0.0 "numpy<2"
cd "$folder"
seen=$(bin/python - <<'END'
from edfrw import open_edf
from edfrw.headers import EdfHeaderException
def read(patient):
    record = [(0, 8), (patient, 80), ("Startdate 04-JUL-2026 X X X", 80), ("04.07.26", 8), ("12.30.15", 8), (512, 8), ("", 44), (1, 8), (1, 8), (1, 4)]
    signal = [("SpO2", 16), ("", 80), ("%", 8), (0, 8), (100, 8), (0, 8), (1000, 8), ("", 80), (1, 8), ("", 32)]
    with open("night.edf", "wb") as file:
        file.write("".join(str(value).ljust(size) for value, size in record + signal).encode() + bytes(2))
    try:
        return open_edf("night.edf").header.subject_id
    except EdfHeaderException as error:
        return type(error).__name__
print(read("MCH-0234567 F 02-MAY-1951 Haagse_Harry"), read("MCH-0234567 F 02-MAY-1951 Haagse_Harry left_handed"), sep=", ")
END
)
echo "$seen"
[ "$seen" = 'MCH-0234567 F 02-May-1951 Haagse_Harry, EdfHeaderException' ]
