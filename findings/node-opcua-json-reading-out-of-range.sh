#!/usr/bin/env bash
# node-opcua-json 2.182.2, npm.
# Standard:  OPC UA
# Guess:     Infinities and NaN are written as the strings "Infinity", "-Infinity" and "NaN" (OPC UA Part 6, 5.4.2.4).
# Behavior:  They remain numbers, which JSON writes as null, with a good status. Too hot, too cold and unknown are indistinguishable.
# Output:    {"UaType":11,"Value":null} {"UaType":11,"Value":null} {"UaType":11,"Value":null}
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts node-opcua-json@2.182.2
cd "$folder"
seen=$(timeout 120 node --input-type=module - <<'END'
import { JsonEncodingScheme, opcuaJsonEncodeDataValue } from "node-opcua-json";
import { DataValue } from "node-opcua-data-value";
const write = (value) => JSON.stringify(opcuaJsonEncodeDataValue(new DataValue({ value: { dataType: "Double", value } }), JsonEncodingScheme.Compact, []));
console.log([Infinity, -Infinity, NaN].map(write).join(" "));
END
)
echo "$seen"
[ "$seen" = '{"UaType":11,"Value":null} {"UaType":11,"Value":null} {"UaType":11,"Value":null}' ]
