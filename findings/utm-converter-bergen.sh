#!/usr/bin/env bash
# utm-converter 0.1.1 and utm 1.1.1, npm.
# Standard:  Geographic formats
# Guess:     Bergen (60.39 N, 5.32 E) is in UTM zone 32, which is wider than six degrees there so that western Norway has a single zone.
# Behavior:  utm-converter uses six-degree zones everywhere, so its coordinates are 330 km off on a Norwegian map.
# Output:    utm-converter 31 627860, utm 32 297230
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund utm-converter@0.1.1 utm@1.1.1
cd "$folder"
seen=$(node - <<'END'
const Converter = require("utm-converter");
const { fromLatLon } = require("utm");
const one = new Converter().toUtm({ coord: [5.32, 60.39] }), other = fromLatLon(60.39, 5.32);
console.log(`utm-converter ${one.zone} ${one.coord.x.toFixed()}, utm ${other.zoneNum} ${other.easting.toFixed()}`);
END
)
echo "$seen"
[ "$seen" = 'utm-converter 31 627860, utm 32 297230' ]
