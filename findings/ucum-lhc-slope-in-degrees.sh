#!/usr/bin/env bash
# @lhncbc/ucum-lhc 7.1.10, npm.
# Standard:  Units (UCUM and others)
# Guess:     An angle of 45 degrees (deg) is a slope of 100 % (%[slope]).
# Behavior:  The 45 is treated as radians, which gives 161.98 %. The reverse conversion returns radians instead of degrees.
# Output:    161.98 0.79
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @lhncbc/ucum-lhc@7.1.10
cd "$folder"
seen=$(node - <<'END'
const units = require("@lhncbc/ucum-lhc").UcumLhcUtils.getInstance();
const slope = units.convertUnitTo("deg", 45, "%[slope]").toVal;
const angle = units.convertUnitTo("%[slope]", 100, "deg").toVal;
console.log(slope.toFixed(2), angle.toFixed(2));
END
)
echo "$seen"
[ "$seen" = '161.98 0.79' ]
