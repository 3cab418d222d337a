#!/usr/bin/env bash
# isoxml 1.11.2, npm.
# Standard:  ISOBUS
# Guess:     A farm's application map (ISO 11783-10, grid type 2) returns both of its strips: 7 in the west, and 0 in the east along the water.
# Behavior:  Cells with 0 are omitted, as if they were outside the field. "Spread nothing" cannot be distinguished from "not mapped".
# Output:    7 and 3: 7 3, 7 and 0: 7
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund isoxml@1.11.2
cd "$folder"
seen=$(node --input-type=module - <<'END'
import isoxml from "isoxml";
const { ISOXMLManager, TAGS } = isoxml;
const manager = new ISOXMLManager();
const task = manager.createEntityFromAttributes(TAGS.Task, {});
const rate = manager.createEntityFromAttributes(TAGS.ProcessDataVariable, { ProcessDataDDI: "0006" });
const strip = (west, rate) => ({
  type: "Feature",
  properties: { rate },
  geometry: { type: "Polygon", coordinates: [[[west, 50], [west + 0.001, 50], [west + 0.001, 50.001], [west, 50.001], [west, 50]]] },
});
const rates = east => {
  task.addGridFromGeoJSON({ type: "FeatureCollection", features: [strip(10, 7), strip(10.001, east)] }, [rate], ["rate"]);
  return [...new Set(task.getGridAsGeoJSON(["rate"]).features.map(cell => cell.properties.rate))].join(" ");
};
console.log(`7 and 3: ${rates(3)}, 7 and 0: ${rates(0)}`);
END
)
echo "$seen"
[ "$seen" = '7 and 3: 7 3, 7 and 0: 7' ]
