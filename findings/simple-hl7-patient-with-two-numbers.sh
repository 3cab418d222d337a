#!/usr/bin/env bash
# simple-hl7 3.3.0, npm.
# Standard:  HL7
# Guess:     getComponent(3, 1) returns the patient ID 123, whether the patient has only a hospital ID or also an insurance ID (PID-3 may repeat).
# Behavior:  For a patient with two IDs, it returns an empty string.
# Output:    one number "123", two numbers ""
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund simple-hl7@3.3.0
cd "$folder"
seen=$(node - <<'END'
const { Parser } = require("simple-hl7");
function number(numbers) {
  const message = new Parser().parse(`MSH|^~\\&|||||||ADT^A01|1|P|2.5\rPID|1||${numbers}||Doe^Jane`);
  return JSON.stringify(message.getSegment("PID").getComponent(3, 1));
}
console.log(`one number ${number("123^^^Hospital")}, two numbers ${number("123^^^Hospital~456^^^Insurance")}`);
END
)
echo "$seen"
[ "$seen" = 'one number "123", two numbers ""' ]
