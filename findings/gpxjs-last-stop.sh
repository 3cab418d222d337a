#!/usr/bin/env bash
# @we-gold/gpxjs 1.2.0 with @xmldom/xmldom 0.8.10, npm.
# Standard:  Geographic formats
# Guess:     A track with points at 12:00, 12:10 and 12:40 (GPX 1.1, <time>) lasts 40 minutes and ends at 12:40.
# Behavior:  The last point's time is ignored, so the track lasts 10 minutes and ends at 12:10. The distance does include the last point.
# Output:    12.2 km, 10 minutes, until 12:10
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @we-gold/gpxjs@1.2.0 @xmldom/xmldom@0.8.10
cat >"$folder/van.mjs" <<'END'
import { parseGPXWithCustomParser } from "@we-gold/gpxjs";
import { DOMParser } from "@xmldom/xmldom";
const points = [[47.00, "12:00"], [47.01, "12:10"], [47.11, "12:40"]];
const gpx = `<gpx version="1.1" creator="van 7" xmlns="http://www.topografix.com/GPX/1/1"><trk><trkseg>${
  points.map(([lat, time]) => `<trkpt lat="${lat}" lon="11"><time>2026-07-04T${time}:00Z</time></trkpt>`).join("")
}</trkseg></trk></gpx>`;
const [read] = parseGPXWithCustomParser(gpx, text => new DOMParser().parseFromString(text, "text/xml"));
const { distance, duration } = read.tracks[0];
console.log(`${(distance.total / 1000).toFixed(1)} km, ${duration.totalDuration / 60} minutes, until ${duration.endTime.toISOString().slice(11, 16)}`);
END
seen=$(node "$folder/van.mjs")
echo "$seen"
[ "$seen" = '12.2 km, 10 minutes, until 12:10' ]
