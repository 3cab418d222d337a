#!/usr/bin/env bash
# zigbee-herdsman-converters 26.139.0, npm.
# Standard:  Zigbee and Z-Wave
# Guess:     zigbee2mqtt reports pressure in hPa for every manufacturer, because the message does not include a unit.
# Behavior:  The same report of 1013 hPa becomes 1013 for an Aqara sensor, but 101.3 (kPa) for an EFEKTA sensor.
# Output:    WSDCGQ11LM {"pressure":1013}, EFEKTA_THP {"pressure":101.3}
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
console.log(`${await report("lumi.weather", "msPressureMeasurement", 1013)}, ${await report("EFEKTA_THP", "msPressureMeasurement", 1013)}`);
END
)
echo "$seen"
[ "$seen" = 'WSDCGQ11LM {"pressure":1013}, EFEKTA_THP {"pressure":101.3}' ]
