#!/usr/bin/env bash
# @minhducsun2002/leb128 1.0.0, npm.
# Standard:  Number encodings (BCD, LEB128, check digits)
# Guess:     A WebAssembly contract receives a temperature of -100 tenths as the signed number 9c7f (WebAssembly, 5.2.2), just as it receives -300 as d47d.
# Behavior:  The sign is lost if a number fills all seven bits. -100 is encoded as 1c, which other decoders read as 28 and the library reads as -4.
# Output:    -300 d47d -300, -100 1c -4
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @minhducsun2002/leb128@1.0.0
cd "$folder"
seen=$(node - <<'END'
const { LEB128 } = require("@minhducsun2002/leb128");
console.log([-300, -100].map(number => {
  const written = LEB128.encode(number);
  return `${number} ${Buffer.from(written).toString("hex")} ${LEB128.decode(written, 0, true)}`;
}).join(", "));
END
)
echo "$seen"
[ "$seen" = '-300 d47d -300, -100 1c -4' ]
