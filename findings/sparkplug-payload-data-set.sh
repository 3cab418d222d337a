#!/usr/bin/env bash
# sparkplug-payload 1.0.3, npm.
# Standard:  Sparkplug B
# Guess:     The library can decode its own data set with an Int32 column, just as it can decode an Int32 metric.
# Behavior:  Columns of Int8 to Int32, UInt8 and UInt16 are encoded but then rejected by the decoder. Int64 works.
# Output:    Int8:no Int16:no Int32:no UInt8:no UInt16:no UInt32:yes Int64:yes
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund sparkplug-payload@1.0.3
cd "$folder"
seen=$(node - <<'END'
const sparkplug = require("sparkplug-payload").get("spBv1.0");
function reads(type) {
  const value = { numOfColumns: 1, types: [type], columns: ["count"], rows: [[5]] };
  const payload = sparkplug.encodePayload({ timestamp: 1, metrics: [{ name: "counts", type: "DataSet", value }] });
  try {
    return +sparkplug.decodePayload(payload).metrics[0].value.rows[0][0] === 5 ? "yes" : "other";
  } catch {
    return "no";
  }
}
console.log(...["Int8", "Int16", "Int32", "UInt8", "UInt16", "UInt32", "Int64"].map(type => `${type}:${reads(type)}`));
END
)
echo "$seen"
[ "$seen" = 'Int8:no Int16:no Int32:no UInt8:no UInt16:no UInt32:yes Int64:yes' ]
