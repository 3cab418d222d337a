#!/usr/bin/env bash
# zigbee-herdsman-converters 26.139.0, npm.
# Guess:     a sensor that does not know its temperature says 0x8000 (Zigbee Cluster Library, 4.4), and zigbee2mqtt passes on no value
# Behaviour: so it is for Sonoff's SNZB-02; for its SNZB-02D the mark becomes a temperature below absolute zero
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
