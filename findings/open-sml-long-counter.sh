#!/usr/bin/env bash
# open-sml 1.0.4, npm.
# Standard:  DLMS, IEC 62056 and SML
# Guess:     An SML meter may omit a number's leading zero bytes, as libsml and smllib allow. In five bytes, 100000 is 5600000186a0 if signed and 6600000186a0 if unsigned.
# Behavior:  The signed form is parsed. The unsigned form has no value, and parsing continues in the middle of it.
# Output:    5600000186a0 100000 6, 6600000186a0 undefined 1
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund open-sml@1.0.4
cd "$folder"
seen=$(node - <<'END'
const { SmlBuffer } = require("open-sml");
const read = hex => {
  const buffer = new SmlBuffer(Buffer.from(hex, "hex"));
  return `${hex} ${buffer.readSmlValue()} ${buffer.getOffset()}`;
};
console.log(`${read("5600000186a0")}, ${read("6600000186a0")}`);
END
)
echo "$seen"
[ "$seen" = '5600000186a0 100000 6, 6600000186a0 undefined 1' ]
