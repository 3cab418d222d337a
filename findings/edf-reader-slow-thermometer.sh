#!/usr/bin/env bash
# edf-reader 0.1.3, PyPI.
# Standard:  Data logger files
# Guess:     A patient recording (EDF) may contain a pulse oximeter sampled every second and a thermometer sampled every ten seconds, because each signal has its own sample count.
# Behavior:  The thermometer's rate of 0.1 per second is rounded to 0. Queries about the signals then raise a ZeroDivisionError, even for the oximeter.
# Output:    10 samples 1, 1 sample ZeroDivisionError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check edf-reader==0.1.3
cd "$folder"
seen=$(bin/python - <<'END'
from edf_reader import EdfWrapper
def read(samples):
    record = [(0, 8), ("X X X X", 80), ("Startdate 04-JUL-2026 X X X", 80), ("04.07.26", 8), ("12.30.15", 8), (768, 8), ("", 44), (1, 8), (10, 8), (2, 4)]
    signals = [(("SpO2", "Temp"), 16), (("", ""), 80), (("%", "degC"), 8), ((0, 30), 8), ((100, 45), 8), ((0, 0), 8), ((1000, 1000), 8),
               (("", ""), 80), ((10, samples), 8), (("", ""), 32)]
    header = "".join(str(value).ljust(size) for value, size in record + [(value, size) for pair, size in signals for value in pair])
    with open("night.edf", "wb") as file:
        file.write(header.encode() + bytes(2 * (10 + samples)))
    try:
        return EdfWrapper("night.edf").read_ts_channel_basic_info()[1]["fsamp"]
    except ZeroDivisionError as error:
        return type(error).__name__
print(f"10 samples {read(10)}, 1 sample {read(1)}")
END
)
echo "$seen"
[ "$seen" = '10 samples 1, 1 sample ZeroDivisionError' ]
