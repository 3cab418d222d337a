#!/usr/bin/env bash
# mqtt-pattern 2.1.1, npm.
# Standard:  MQTT and MQTT-SN
# Guess:     A topic level may be empty, and + matches it. In the standard's own example, +/+ matches /finance (MQTT 5.0, 4.7.1.3).
# Behavior:  The + wildcard requires at least one character. It matches neither /finance nor a topic that ends in /, while # matches both.
# Output:    +/+ /finance false, a/+ a/ false, a/# a/ true
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund mqtt-pattern@2.1.1
cd "$folder"
seen=$(node - <<'END'
const { matches } = require("mqtt-pattern");
const pairs = [["+/+", "/finance"], ["a/+", "a/"], ["a/#", "a/"]];
console.log(pairs.map(pair => `${pair.join(" ")} ${matches(...pair)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = '+/+ /finance false, a/+ a/ false, a/# a/ true' ]
