#!/usr/bin/env bash
# @thingweb/thing-model 1.0.5, npm.
# Standard:  W3C Web of Things
# Guess:     A night lamp's model may import dimming from another lamp's model, change the maximum to 80, and remove the title with "title": null (W3C Thing Description 1.1, Extension and Import).
# Behavior:  The maximum is changed, but the null causes the whole model to be rejected, because validation runs before composition.
# Output:    maximum 80: 80, title null: must be string
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @thingweb/thing-model@1.0.5
cd "$folder"
seen=$(node - <<'END'
const { ThingModelHelpers } = require("@thingweb/thing-model");
const model = (title, dim) => ({ "@context": "https://www.w3.org/2019/wot/td/v1", "@type": "tm:ThingModel", title, properties: { dim } });
const lamp = model("Lamp", { title: "Dimming level", type: "integer", minimum: 0, maximum: 100 });
const helpers = new ThingModelHelpers({ fetch: async () => structuredClone(lamp) });
const read = change =>
  helpers.getPartialTDs(model("Night lamp", { "tm:ref": "https://maker.example/lamp.json#/properties/dim", ...change }))
    .then(([thing]) => thing.properties.dim.maximum, error => error.message);
read({ maximum: 80 }).then(async changed => console.log(`maximum 80: ${changed}, title null: ${await read({ title: null })}`));
END
)
echo "$seen"
[ "$seen" = 'maximum 80: 80, title null: must be string' ]
