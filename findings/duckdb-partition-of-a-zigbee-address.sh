#!/usr/bin/env bash
# duckdb 2.0.1, PyPI.
# Standard:  Parquet and S3
# Guess:     A text column by which DuckDB has partitioned its Parquet files reads back as the same text.
# Behavior:  A serial number keeps its leading zeros, but a hexadecimal device address becomes a decimal integer.
# Output:    007 -> 007, 0x00158d0001a2b3c4 -> 6066005677880260
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --no-compile --disable-pip-version-check duckdb==2.0.1
cd "$folder"
seen=$(timeout 120 "$folder/bin/python" - <<'END'
import duckdb
def round_trip(device):
    duckdb.sql(f"COPY (SELECT '{device}' AS device, 5 AS value) TO '{device}' (FORMAT parquet, PARTITION_BY device)")
    return duckdb.sql(f"SELECT device FROM '{device}/*/*.parquet'").fetchall()[0][0]
print(", ".join(f"{device} -> {round_trip(device)}" for device in ["007", "0x00158d0001a2b3c4"]))
END
)
echo "$seen"
[ "$seen" = '007 -> 007, 0x00158d0001a2b3c4 -> 6066005677880260' ]
