#!/usr/bin/env bash
# @thing-description-playground/defaults 1.4.0, npm.
# Standard:  W3C Web of Things
# Guess:     Door and temperature properties are readable and writable by default (W3C Thing Description 1.1, Default Value Definitions). Making the temperature observable afterward does not affect the door.
# Behavior:  All properties share one list of operations. The door becomes observable too, and so does every thing that is parsed later.
# Output:    before 2 2, after 3 3, next thing 3
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @thing-description-playground/defaults@1.4.0
cd "$folder"
seen=$(node - <<'END'
const { addDefaults } = require("@thing-description-playground/defaults");
function read(...names) {
  const thing = { properties: Object.fromEntries(names.map(name => [name, { forms: [{ href: `coap://cellar/${name}` }] }])) };
  addDefaults(thing);
  return names.map(name => thing.properties[name].forms[0].op);
}
const [temperature, door] = read("temperature", "door"), before = `${temperature.length} ${door.length}`;
temperature.push("observeproperty");
console.log(`before ${before}, after ${temperature.length} ${door.length}, next thing ${read("window")[0].length}`);
END
)
echo "$seen"
[ "$seen" = 'before 2 2, after 3 3, next thing 3' ]
