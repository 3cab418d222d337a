#!/usr/bin/env bash
# geohashing 2.0.1 and latlon-geohash 2.0.0, npm.
# Standard:  Geographic formats
# Guess:     The cell east of Fiji's rvp is 2j0, across the date line, so nearby ships are found on both sides.
# Behavior:  geohashing does not wrap at 180 degrees and throws an error for a neighbor across the line. latlon-geohash finds the neighbor.
# Output:    rvn rvp rvp, rvp RangeError 2j0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund geohashing@2.0.1 latlon-geohash@2.0.0
cd "$folder"
seen=$(node --input-type=module - <<'END'
import { getNeighborBase32 } from "geohashing";
import Geohash from "latlon-geohash";
function read(cell) {
  try {
    return getNeighborBase32(cell, "east");
  } catch (error) {
    return error.name;
  }
}
console.log(["rvn", "rvp"].map(cell => `${cell} ${read(cell)} ${Geohash.adjacent(cell, "e")}`).join(", "));
END
)
echo "$seen"
[ "$seen" = 'rvn rvp rvp, rvp RangeError 2j0' ]
