#!/usr/bin/env bash
# @dec112/cap-ts 0.3.2 with tslib 2.8.1, npm.
# Standard:  Common Alerting Protocol
# Guess:     The polygon of the evacuation area in a gas sensor's alert is written inside <area> (Common Alerting Protocol 1.2, 3.2.4), like the area's name.
# Behavior:  The polygon is written after </area>, directly in <info>. The library reads this back as an area with a name but no polygon.
# Output:    <area><areaDesc>Gas works</areaDesc></area><polygon>; read: Gas works, no polygon
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund @dec112/cap-ts@0.3.2 tslib@2.8.1
cat >"$folder/alert.js" <<'END'
const { AlertBuilder, AreaBuilder, Category, Certainty, InfoBuilder, MsgType, Scope, Severity, Status, Urgency } = require("@dec112/cap-ts/builder");
const { CAP_1_2 } = require("@dec112/cap-ts");
const area = new AreaBuilder("Gas works");
area.polygon_list = ["48.30,14.30 48.30,14.32 48.31,14.32 48.30,14.30"];
const info = new InfoBuilder("Gas leak", Urgency.immediate, Severity.severe, Certainty.observed, [Category.safety]);
info.area_list = [area.build()];
const alert = new AlertBuilder("leak-7", "sensor-7@gas.example", "2026-12-20T09:00:00+01:00", Status.actual, MsgType.alert, Scope.public_);
alert.info_list = [info];
const written = alert.build().toXML().replace(/\s*\n\s*/g, "");
CAP_1_2.Alert.fromXML(written).then(({ info_list: [{ area_list: [read] }] }) =>
  console.log(`${written.match(/<area>.*?<polygon>/)[0]}; read: ${read.areaDesc}, ${read.polygon_list?.[0] ?? "no polygon"}`));
END
seen=$(node "$folder/alert.js")
echo "$seen"
[ "$seen" = '<area><areaDesc>Gas works</areaDesc></area><polygon>; read: Gas works, no polygon' ]
