#!/usr/bin/env bash
# las-header 0.0.4, npm.
# Standard:  Data logger files
# Guess:     The EPSG code of a laser scan is found at any record position, because each record states its length (ASPRS LAS 1.2, Variable Length Records).
# Behavior:  Record contents are not skipped. If a text record comes first, the EPSG code is undefined.
# Output:    projection first 25832, text first undefined
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund las-header@0.0.4
cd "$folder"
seen=$(node - <<'END'
const { writeFileSync } = require("fs");
const { readLocalFile } = require("las-header");
function record(user, id, content) {
    const head = Buffer.from("\0\0" + user.padEnd(52, "\0"));
    head.writeUInt16LE(id, 18);
    head.writeUInt16LE(content.length, 20);
    return Buffer.concat([head, content]);
}
const text = record("LASF_Spec", 3, Buffer.from("Town hall, second floor\0"));
const projection = record("LASF_Projection", 34735, Buffer.from(new Uint16Array([1, 1, 0, 1, 3072, 0, 1, 25832]).buffer));
function epsg(...records) {
    const head = Buffer.alloc(227), numbers = [[94, 227], [96, 227 + text.length + projection.length], [100, 2], [105, 20]];
    head.write("LASF");
    head.set([1, 2], 24);
    numbers.forEach(([place, number]) => head.writeUInt16LE(number, place));
    writeFileSync("scan.las", Buffer.concat([head, ...records]));
    return readLocalFile({ input: "scan.las" }).epsg;
}
console.log(`projection first ${epsg(projection, text)}, text first ${epsg(text, projection)}`);
END
)
echo "$seen"
[ "$seen" = 'projection first 25832, text first undefined' ]
