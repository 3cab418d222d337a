#!/usr/bin/env bash
# gcode-toolpath 3.0.0, npm.
# Standard:  G-code
# Guess:     G91 X5 moves a mill from X5 to X10, whether it is written on one line or two, because G1 remains active (NIST RS274/NGC, modal groups and order of execution).
# Behavior:  On a single line, the X5 is ignored and the mill stays at X5.
# Output:    two lines X10, one line X5
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund gcode-toolpath@3.0.0
cd "$folder"
seen=$(node - <<'END'
const Toolpath = require("gcode-toolpath");
function mill(program) {
  const path = new Toolpath();
  path.loadFromStringSync(program);
  return `X${path.getPosition().x}`;
}
console.log(`two lines ${mill("G1 X5\nG91\nX5")}, one line ${mill("G1 X5\nG91 X5")}`);
END
)
echo "$seen"
[ "$seen" = 'two lines X10, one line X5' ]
