#!/usr/bin/env bash
# modbus-tcp 0.4.13, npm.
# Standard:  Modbus and SunSpec
# Guess:     A Modbus server responds to Write Single Coil with the requested value, ff00 for on or 0000 for off (MODBUS Application Protocol, 6.5).
# Behavior:  The server always responds with ff00, whichever value it is given. A pump that was switched off is reported as on.
# Output:    on ff00 -> ff00, off 0000 -> ff00
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund modbus-tcp@0.4.13
cd "$folder"
seen=$(node --no-deprecation - <<'END'
const { Server } = require("modbus-tcp");
function write(value) {
  return new Promise(resolve => {
    const pump = new Server();
    pump.on("write-single-coil", (address, asked, reply) => reply(null, asked));
    pump.writer().on("data", answer => resolve(`${value} -> ${answer.toString("hex", 10)}`));
    pump.reader().write(Buffer.from("0001000000060105" + "0007" + value, "hex"));
  });
}
write("ff00").then(async on => console.log(`on ${on}, off ${await write("0000")}`));
END
)
echo "$seen"
[ "$seen" = 'on ff00 -> ff00, off 0000 -> ff00' ]
