#!/usr/bin/env bash
# cbor-sync 1.0.4, npm.
# Standard:  CBOR and CDDL
# Guess:     CBOR tag 1 counts seconds since 1970 (RFC 8949, 3.4.2), so the RFC's example c11a514b67b0 is 21 March 2013.
# Behavior:  The seconds are treated as milliseconds, so every reading is dated January 1970. Times in text form (tag 0) are correct.
# Output:    tag 0 2013-03-21, tag 1 1970-01-16
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund cbor-sync@1.0.4
cd "$folder"
seen=$(node - <<'END'
const { decode } = require("cbor-sync");
const examples = ["c074323031332d30332d32315432303a30343a30305a", "c11a514b67b0"];
console.log(examples.map((hex, tag) => `tag ${tag} ${decode(Buffer.from(hex, "hex")).toISOString().slice(0, 10)}`).join(", "));
END
)
echo "$seen"
[ "$seen" = 'tag 0 2013-03-21, tag 1 1970-01-16' ]
