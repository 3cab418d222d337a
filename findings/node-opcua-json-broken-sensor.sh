#!/usr/bin/env bash
# node-opcua-json 2.182.2, npm.
# Standard:  OPC UA
# Guess:     In compact JSON, a type without a value means zero. A failed sensor without a value has no type either.
# Behavior:  The failed sensor has the type 0 and no value. Only the type number and the status distinguish it from a reading of zero.
# Output:    zero {"UaType":11}, failed {"UaType":0,"StatusCode":{"Code":2156658688}}
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts node-opcua-json@2.182.2
cd "$folder"
seen=$(timeout 120 node --input-type=module - <<'END'
import { JsonEncodingScheme, opcuaJsonEncodeDataValue } from "node-opcua-json";
import { DataValue } from "node-opcua-data-value";
import { StatusCodes } from "node-opcua-status-code";
const write = (reading) => JSON.stringify(opcuaJsonEncodeDataValue(new DataValue(reading), JsonEncodingScheme.Compact, []));
console.log(`zero ${write({ value: { dataType: "Double", value: 0 } })}, failed ${write({ statusCode: StatusCodes.BadSensorFailure })}`);
END
)
echo "$seen"
[ "$seen" = 'zero {"UaType":11}, failed {"UaType":0,"StatusCode":{"Code":2156658688}}' ]
