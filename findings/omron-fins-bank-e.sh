#!/usr/bin/env bash
# omron-fins 0.5.0, npm.
# Standard:  PLCs (S7, FINS, PLCopen)
# Guess:     The extended memory of an Omron PLC has 16 banks, 0 to F, with the FINS codes a0 to af. Word 100 of bank E (EE_100) is ae006400.
# Behavior:  Bank D is missing from the list, and the next two banks are shifted. A write to bank E changes bank D.
# Output:    EC_100 ac006400, ED_100 Error, EE_100 ad006400, EF_100 ae006400
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund omron-fins@0.5.0
cd "$folder"
seen=$(node - <<'END'
const { FinsAddressUtil } = require("omron-fins");
function find(word) {
  try {
    return `${word} ${Buffer.from(new FinsAddressUtil("CJ").stringToAddress(word).bytes).toString("hex")}`;
  } catch (error) {
    return `${word} ${error.name}`;
  }
}
console.log(["EC_100", "ED_100", "EE_100", "EF_100"].map(find).join(", "));
END
)
echo "$seen"
[ "$seen" = 'EC_100 ac006400, ED_100 Error, EE_100 ad006400, EF_100 ae006400' ]
