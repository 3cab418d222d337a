#!/usr/bin/env bash
# @jeswr/pretty-turtle 1.8.2 and n3 2.13.12, npm.
# Standard:  RDF and SHACL
# Guess:     An open door may be "1"^^xsd:boolean, which XML Schema (3.3.2) allows as well as true. The value remains a Boolean when written as Turtle.
# Behavior:  Both forms are written without quotes. A bare 1 is an integer in Turtle, so the type changes.
# Output:    true -> boolean, 1 -> integer
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @jeswr/pretty-turtle@1.8.2 n3@2.13.12
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { write } from "@jeswr/pretty-turtle";
import { DataFactory, Parser } from "n3";
const { literal, namedNode, quad } = DataFactory;
const read = async text => {
  const open = literal(text, namedNode("http://www.w3.org/2001/XMLSchema#boolean"));
  const turtle = await write([quad(namedNode("urn:door"), namedNode("urn:open"), open)]);
  const [{ object }] = new Parser().parse(turtle);
  return `${text} -> ${object.datatype.value.split("#")[1]}`;
};
console.log(`${await read("true")}, ${await read("1")}`);
END
)
echo "$seen"
[ "$seen" = 'true -> boolean, 1 -> integer' ]
