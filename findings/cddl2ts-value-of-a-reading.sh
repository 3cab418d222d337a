#!/usr/bin/env bash
# cddl2ts 0.13.0 with cddl 0.23.0, npm.
# Standard:  CBOR and CDDL
# Guess:     The CDDL array [sensor: tstr, value: float] (RFC 8610, 3.4) becomes a TypeScript type with a string and a number, as a map with these entries does.
# Behavior:  Only the first entry is used. The type is string[], so TypeScript rejects the number.
# Output:    map { sensor: string; value: number; }, array string[];
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund cddl2ts@0.13.0 cddl@0.23.0
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { writeFileSync } from "fs";
import { parse } from "cddl";
import { transform } from "cddl2ts";
function translate(type) {
  writeFileSync("reading.cddl", `reading = ${type}\n`);
  return transform(parse("reading.cddl")).replace(/\s+/g, " ").replace(/.*Reading (= )?/, "");
}
console.log(`map ${translate("{sensor: tstr, value: float}")}, array ${translate("[sensor: tstr, value: float]")}`);
END
)
echo "$seen"
[ "$seen" = 'map { sensor: string; value: number; }, array string[];' ]
