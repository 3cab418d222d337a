#!/usr/bin/env bash
# jsonpathly 3.0.0 and json-p3 2.3.1, npm.
# Standard:  JSONPath
# Guess:     The query $..[?@.n=='t'].v finds the sensor t at any depth, just as $.e[?@.n=='t'].v finds it in its array.
# Behavior:  A filter directly after .. matches nothing and reports no error. json-p3 finds the value with both queries.
# Output:    jsonpathly [21.5] [], json-p3 [21.5] [21.5]
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund jsonpathly@3.0.0 json-p3@2.3.1
cd "$folder"
seen=$(node - <<'END'
const jsonpathly = require("jsonpathly");
const { jsonpath } = require("json-p3");
const message = { e: [{ n: "t", v: 21.5 }, { n: "h", v: 40 }] };
const paths = ["$.e[?@.n=='t'].v", "$..[?@.n=='t'].v"];
const one = paths.map(path => JSON.stringify(jsonpathly.query(message, path, { returnArray: true })));
const other = paths.map(path => JSON.stringify(jsonpath.query(path, message).values()));
console.log(`jsonpathly ${one.join(" ")}, json-p3 ${other.join(" ")}`);
END
)
echo "$seen"
[ "$seen" = 'jsonpathly [21.5] [], json-p3 [21.5] [21.5]' ]
