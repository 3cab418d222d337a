#!/usr/bin/env bash
# tiny-hl7 1.0.7, npm.
# Standard:  HL7
# Guess:     The comment "penicillin|latex" is written in its original escaped form, penicillin\F\latex (HL7 v2, chapter 2, escape sequences), and is read back unchanged.
# Behavior:  Nothing is escaped after a field with components, such as the comment's code, so "latex" becomes a separate field.
# Output:    read penicillin|latex, written and read again penicillin
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund tiny-hl7@1.0.7
cd "$folder"
seen=$(node - <<'END'
const { parse, serialize } = require("tiny-hl7");
const message = parse("OBX|1|ST|8251-1^Comment||penicillin\\F\\latex");
const again = parse(serialize(message));
console.log(`read ${message[0]["OBX.5"]}, written and read again ${again[0]["OBX.5"]}`);
END
)
echo "$seen"
[ "$seen" = 'read penicillin|latex, written and read again penicillin' ]
