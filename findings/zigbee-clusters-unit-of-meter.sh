#!/usr/bin/env bash
# zigbee-clusters 3.0.2, npm.
# Standard:  Zigbee and Z-Wave
# Guess:     A Zigbee meter's reading and unit can be read in one request. The unit attribute (0300, where 0 is kWh) is mandatory (Zigbee Cluster Library, Metering).
# Behavior:  The unit is declared without a usable type. Any response that contains it raises a TypeError, so the reading is lost too.
# Output:    {"currentSummationDelivered":123456}, with unit TypeError
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund zigbee-clusters@3.0.2
cd "$folder"
seen=$(node - <<'END'
const { ZCLNode } = require("zigbee-clusters");
const metering = 0x0702;
const answers = {
  currentSummationDelivered: "0000" + "00" + "25" + "40e201000000",
  unitOfMeasure: "0003" + "00" + "30" + "00",
};
function read(names) {
  const device = { endpointDescriptors: [{ endpointId: 1, inputClusters: [metering], outputClusters: [] }] };
  device.sendFrame = async (endpoint, cluster, request) => {
    const answer = Buffer.from("18" + "00" + "01" + names.map(name => answers[name]).join(""), "hex");
    answer[1] = request[1];
    setImmediate(() => device.handleFrame(1, metering, answer, {}));
  };
  return new ZCLNode(device).endpoints[1].clusters.metering.readAttributes(names).then(JSON.stringify, error => error.name);
}
(async () => {
  console.log(`${await read(["currentSummationDelivered"])}, with unit ${await read(["currentSummationDelivered", "unitOfMeasure"])}`);
})();
END
)
echo "$seen"
[ "$seen" = '{"currentSummationDelivered":123456}, with unit TypeError' ]
