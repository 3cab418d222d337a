#!/usr/bin/env bash
# edifact 1.2.12, npm.
# Standard:  EDIFACT and X12
# Guess:     The parser accepts every service string advice (UNA), including one of syntax version 4 with a repetition separator, UNA:+.?*' (ISO 9735-1:2002).
# Behavior:  The parser accepts only a space in that position, as in older versions.
# Output:    "UNA:+.? '" 12 1.5 KGM, "UNA:+.?*'" Error
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund edifact@1.2.12
cd "$folder"
seen=$(node - <<'END'
const { Parser } = require("edifact");
function read(advice) {
  const parser = new Parser(), seen = [];
  parser.on("component", component => seen.push(component));
  try {
    parser.write(`${advice}QTY+12:1.5:KGM'`);
    return seen.join(" ");
  } catch (error) {
    return error.name;
  }
}
console.log(["UNA:+.? '", "UNA:+.?*'"].map(advice => `"${advice}" ${read(advice)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = "\"UNA:+.? '\" 12 1.5 KGM, \"UNA:+.?*'\" Error" ]
