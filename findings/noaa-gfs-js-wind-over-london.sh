#!/usr/bin/env bash
# noaa-gfs-js 1.1.0, npm.
# Standard:  Weather and air quality
# Guess:     In NOAA's GFS forecast (1° grid, columns 0 to 359 east from Greenwich), the area from 1° west to 1° east covers columns 359, 0 and 1.
# Behavior:  The smaller number is used as the western edge, so columns 1 to 359 are requested, which is everything except Greenwich. The area from 1° to 3° east is correct.
# Output:    Paris [1:3], London [1:359]
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund noaa-gfs-js@1.1.0
cd "$folder"
seen=$(node - <<'END'
const { get_gfs_data } = require("noaa-gfs-js");
const { log } = console;
console.log = () => {};
async function columns(...edges) {
    let asked;
    globalThis.fetch = async address => { asked = address; throw new Error("no network here"); };
    await get_gfs_data("1p00", "20261204", "00", [48, 52], edges, 0, "gustsfc").catch(() => {});
    return asked.match(/\[[^[]*$/)[0];
}
columns(1, 3).then(async paris => log(`Paris ${paris}, London ${await columns(-1, 1)}`));
END
)
echo "$seen"
[ "$seen" = 'Paris [1:3], London [1:359]' ]
