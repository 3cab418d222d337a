#!/usr/bin/env bash
# zigbee-herdsman-converters 26.139.0, npm.
# Standard:  Zigbee and Z-Wave
# Guess:     A sensor reports an unknown temperature as 0x8000 (Zigbee Cluster Library, 4.4), and zigbee2mqtt publishes no value.
# Behavior:  This holds for the Sonoff SNZB-02. For the SNZB-02D, the marker becomes a temperature below absolute zero.
# Output:    SNZB-02 undefined, SNZB-02D {"temperature":-327.68}
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts zigbee-herdsman-converters@26.139.0
cd "$folder"
seen=$(timeout 120 node --input-type=module - <<'END'
import { findByDevice, setLogger } from "zigbee-herdsman-converters";
setLogger({ debug() {}, info() {}, warning: console.error, error: console.error });
async function report(modelID, cluster, measuredValue) {
  const endpoint = { ID: 1 }, device = { modelID, type: "EndDevice", ieeeAddr: "0x0000000000000001", endpoints: [endpoint] };
  const definition = await findByDevice(device);
  const message = { type: "attributeReport", data: { measuredValue }, device, endpoint, meta: {} };
  const state = await definition.fromZigbee.find((converter) => converter.cluster === cluster).convert(definition, message, () => {}, {}, { device });
  return `${definition.model} ${JSON.stringify(state)}`;
}
console.log(`${await report("TH01", "msTemperatureMeasurement", -0x8000)}, ${await report("SNZB-02D", "msTemperatureMeasurement", -0x8000)}`);
END
)
echo "$seen"
[ "$seen" = 'SNZB-02 undefined, SNZB-02D {"temperature":-327.68}' ]
