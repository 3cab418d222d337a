#!/usr/bin/env bash
# asterix4py 1.0.6, PyPI.
# Standard:  ADS-B, ARINC 429 and ASTERIX
# Guess:     A radar center's datagram may contain blocks of several ASTERIX categories, each prefixed with its category number. Here, system status (65) is followed by sensor status (63), both at 12:30 (45000 s).
# Behavior:  All blocks are decoded with the first block's category. The sensor's fields get the wrong names, and its time of day exceeds 32 hours.
# Output:    alone 65 45000.0, 63 45000.0; together 65 45000.0, 65 116736.1953125
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check asterix4py==1.0.6
seen=$("$folder/bin/python" - <<'END'
from asterix4py import AsterixParser
system = bytes.fromhex("41000b" + "d4" + "1901" + "01" + "57e400" + "00")
sensor = bytes.fromhex("3f000b" + "b0" + "1901" + "57e400" + "1902")
def read(datagram):
    records = AsterixParser(datagram).get_result()
    return [f'{record["cat"]} {next(iter(record["030"].values()))}' for record in records.values() if "030" in record]
print(f'alone {", ".join(read(system) + read(sensor))}; together {", ".join(read(system + sensor))}')
END
)
echo "$seen"
[ "$seen" = 'alone 65 45000.0, 63 45000.0; together 65 45000.0, 65 116736.1953125' ]
