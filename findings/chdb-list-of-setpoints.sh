#!/usr/bin/env bash
# chdb 4.6.0 with chdb-core 26.11.1, and duckdb 2.0.1, PyPI.
# Standard:  Parquet and S3
# Guess:     On a column of exact decimals, `IN (a, b)` selects the same rows as `= a OR = b`.
# Behavior:  `IN` silently misses some of the readings, although `=` finds each of them.
# Output:    one by one: 5, IN: 2
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --no-compile --disable-pip-version-check chdb==4.6.0 chdb-core==26.11.1 duckdb==2.0.1
cd "$folder"
seen=$(timeout 120 "$folder/bin/python" - <<'END'
import chdb, duckdb
wanted = ["8.2", "19.99", "0.29", "4.35", "72.07"]
duckdb.sql(f"COPY (SELECT unnest({wanted})::DECIMAL(38, 18) AS value) TO 'readings.parquet'")
count = lambda condition: int(str(chdb.query(f"SELECT count(*) FROM file('readings.parquet') WHERE {condition}")))
print(f"one by one: {sum(count('value = ' + it) for it in wanted)}, IN: {count('value IN (' + ', '.join(wanted) + ')')}")
END
)
echo "$seen"
[ "$seen" = 'one by one: 5, IN: 2' ]
