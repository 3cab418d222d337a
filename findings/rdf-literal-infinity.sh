#!/usr/bin/env bash
# rdf-literal 2.0.0, npm.
# Standard:  RDF and SHACL
# Guess:     A number survives a round trip through RDF, including the infinite resistance of an open circuit, which is written as INF (XML Schema, 3.3.5).
# Behavior:  INF is written but read back as NaN. With validation enabled, it is rejected.
# Output:    21.5 -> 2.15E1 -> 21.5, Infinity -> INF -> NaN
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund rdf-literal@2.0.0
cd "$folder"
seen=$(node - <<'END'
const { fromRdf, toRdf } = require("rdf-literal");
const pass = number => `${number} -> ${toRdf(number).value} -> ${fromRdf(toRdf(number))}`;
console.log(`${pass(21.5)}, ${pass(Infinity)}`);
END
)
echo "$seen"
[ "$seen" = '21.5 -> 2.15E1 -> 21.5, Infinity -> INF -> NaN' ]
