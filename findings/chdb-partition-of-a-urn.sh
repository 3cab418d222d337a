#!/usr/bin/env bash
# chdb 4.6.0 with chdb-core 26.11.1, and duckdb 2.0.1, PyPI.
# Standard:  Parquet and S3
# Guess:     Readings that DuckDB has partitioned by device ID can be selected by that ID in ClickHouse.
# Behavior:  ClickHouse does not undo Hive's percent-encoding of partition values, so a filter on a URN finds nothing.
# Output:    DuckDB 1, ClickHouse 0, which sees urn%3Ameter%3A7
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --no-compile --disable-pip-version-check chdb==4.6.0 chdb-core==26.11.1 duckdb==2.0.1
cd "$folder"
seen=$(timeout 120 "$folder/bin/python" - <<'END'
import chdb, duckdb
duckdb.sql("COPY (SELECT 'urn:meter:7' AS device, 5 AS value) TO 'readings' (FORMAT parquet, PARTITION_BY device)")
files, query = "'readings/*/*.parquet'", "SELECT count(*) FROM {} WHERE device = 'urn:meter:7'"
ask = lambda text: str(chdb.query(text.format(f"file({files})"), "TSV")).strip()
print(f"DuckDB {duckdb.sql(query.format(files)).fetchall()[0][0]}, ClickHouse {ask(query)}, which sees {ask('SELECT device FROM {}')}")
END
)
echo "$seen"
[ "$seen" = 'DuckDB 1, ClickHouse 0, which sees urn%3Ameter%3A7' ]
