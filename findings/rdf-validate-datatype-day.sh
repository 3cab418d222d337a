#!/usr/bin/env bash
# rdf-validate-datatype 0.2.2, npm.
# Standard:  RDF and SHACL
# Guess:     A meter that is read on the 15th of each month has the xsd:gDay ---15 (XML Schema, 3.3.13), just as one that is read each December has the xsd:gMonth --12.
# Behavior:  The month is accepted, but a day is accepted only without hyphens, so 15 passes and ---15 fails. This also affects SHACL shapes that are validated with the library.
# Output:    gMonth --12 true, gDay ---15 false, gDay 15 true
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund rdf-validate-datatype@0.2.2 @rdfjs/data-model@2.1.2
cd "$folder"
seen=$(node --input-type=module - <<'END'
import rdf from "@rdfjs/data-model";
import { validateTerm } from "rdf-validate-datatype";
const check = (type, text) => {
  const datatype = rdf.namedNode(`http://www.w3.org/2001/XMLSchema#${type}`);
  return `${type} ${text} ${validateTerm(rdf.literal(text, datatype))}`;
};
console.log(`${check("gMonth", "--12")}, ${check("gDay", "---15")}, ${check("gDay", "15")}`);
END
)
echo "$seen"
[ "$seen" = 'gMonth --12 true, gDay ---15 false, gDay 15 true' ]
