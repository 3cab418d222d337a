#!/usr/bin/env bash
# @node-wot/td-tools 0.9.0, npm.
# Standard:  W3C Web of Things
# Guess:     A parsed Thing Description can be serialized again, even without the optional links.
# Behavior:  Without links, parsing succeeds but serialization fails. An empty links array avoids the failure and is omitted from the output.
# Output:    without: TypeError, with: false
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @node-wot/td-tools@0.9.0
cd "$folder"
seen=$(node - <<'END'
const { parseTD, serializeTD } = require("@node-wot/td-tools");
const thing = {
  "@context": "https://www.w3.org/2022/wot/td/v1.1",
  title: "Lamp",
  securityDefinitions: { none: { scheme: "nosec" } },
  security: "none",
  properties: { on: { type: "boolean", forms: [{ href: "coap://192.0.2.1/on" }] } },
};
function hasLinks(description) {
  try {
    return "links" in JSON.parse(serializeTD(parseTD(JSON.stringify(description))));
  } catch (error) {
    return error.name;
  }
}
console.log(`without: ${hasLinks(thing)}, with: ${hasLinks({ ...thing, links: [] })}`);
END
)
echo "$seen"
[ "$seen" = 'without: TypeError, with: false' ]
