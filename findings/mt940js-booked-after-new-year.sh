#!/usr/bin/env bash
# mt940js 1.3.5, npm.
# Standard:  ISO 20022 and MT940
# Guess:     A payment with the value date 31 December 2025 and the entry date 2 January (2512310102) was booked in 2026. The entry date has no year (SWIFT MT940, field 61).
# Behavior:  The entry date takes the year of the value date and becomes 2 January 2025.
# Output:    2025-12-31 2025-12-31, 2025-12-31 2025-01-02
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund mt940js@1.3.5
cd "$folder"
seen=$(node - <<'END'
const { Parser } = require("mt940js");
const statement = `:20:FREIGHT
:25:10020030/1234567
:28C:1/1
:60F:C251230EUR900,00
:61:2512311231D100,00NTRFBILL6
:61:2512310102D200,00NTRFBILL7
:62F:C260102EUR600,00`;
const day = date => date.toISOString().slice(0, 10);
console.log(new Parser().parse(statement)[0].transactions.map(t => `${day(t.date)} ${day(t.entryDate)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '2025-12-31 2025-12-31, 2025-12-31 2025-01-02' ]
