#!/usr/bin/env bash
# UCUM's table of units, seen through ucum 0.0.7 and @lhncbc/ucum-lhc 7.1.10, npm.
# Standard:  Units (UCUM and others)
# Guess:     A phot (ph) is one lumen per square centimeter, which is 10000 lx.
# Behavior:  UCUM itself defines it as the inverse, 0.0001 lx, and its libraries do the same. The units ph and lm/cm2 differ by a factor of a hundred million.
# Output:    0.0001 10000 0.0001 10000
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund ucum@0.0.7 @lhncbc/ucum-lhc@7.1.10
cd "$folder"
seen=$(node - <<'END'
const one = require("ucum");
const other = require("@lhncbc/ucum-lhc").UcumLhcUtils.getInstance();
const units = ["ph", "lm/cm2"];
console.log(...units.map(unit => one.convert(1, unit, "lx")), ...units.map(unit => +other.convertUnitTo(unit, 1, "lx").toVal.toPrecision(9)));
END
)
echo "$seen"
[ "$seen" = '0.0001 10000 0.0001 10000' ]
