#!/usr/bin/env bash
# @macder/binpackingjs 2.3.2 and binpackingjs 4.1.0, npm.
# Standard:  Containers and packing
# Guess:     Two crates of 400 x 230 x 110 cm fit into a 20-foot container that is 235 cm wide, 239 cm high and 589 cm long. Stacked flat, they are 220 cm high.
# Behavior:  @macder/binpackingjs lays the first crate flat but still counts it as 230 cm high, so the second does not fit. binpackingjs packs both.
# Output:    @macder/binpackingjs 1, binpackingjs 2
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @macder/binpackingjs@2.3.2 binpackingjs@4.1.0
cat >"$folder/crates.mjs" <<'END'
import macder from "@macder/binpackingjs";
import { pack3D } from "binpackingjs/3d";
const { Bin, Item, Packer } = macder.BP3D;
const container = new Bin("container", 235, 239, 589, 28000);
const packer = new Packer();
packer.addBin(container);
for (const name of ["pump", "motor"]) packer.addItem(new Item(name, 400, 230, 110, 900));
packer.pack();
const { packedBins } = pack3D({
  bins: [{ name: "container", width: 235, height: 239, depth: 589, maxWeight: 28000 }],
  items: ["pump", "motor"].map(name => ({ name, width: 400, height: 230, depth: 110, weight: 900 })),
});
console.log(`@macder/binpackingjs ${container.getItems().length}, binpackingjs ${packedBins[0].items.length}`);
END
seen=$(node "$folder/crates.mjs")
echo "$seen"
[ "$seen" = '@macder/binpackingjs 1, binpackingjs 2' ]
