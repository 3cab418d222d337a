#!/usr/bin/env bash
# @atomic-ehr/ucum 0.2.5, npm.
# Standard:  Units (UCUM and others)
# Guess:     A power of 1000 W is 3 bels or 30 decibels relative to one watt: 3 B[W] or 30 dB[W].
# Behavior:  The prefix d is applied inside the logarithm, so the results are 3 B[W] and 4 dB[W].
# Output:    3 4
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @atomic-ehr/ucum@0.2.5
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { ucum } from "@atomic-ehr/ucum";
console.log(...["B[W]", "dB[W]"].map(unit => Math.round(ucum.convert(1000, "W", unit) * 1e6) / 1e6));
END
)
echo "$seen"
[ "$seen" = '3 4' ]
