#!/usr/bin/env bash
# Runs a gateway for 64-bit ARM under qemu, and checks that it carries an MQTT reading, a Modbus reading and a command.
#
#     tests/site/emulated.sh PERVADE ARM_GATEWAY
#
# Needs mosquitto with its clients, qemu-user-static and libc6-arm64-cross.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd) pervade=$(realpath "$1") gateway=$(realpath "$2") work=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; wait; rm -rf "$work"' EXIT
cd "$work"

. "$root/tests/kit/testkit.sh"

# prints PATTERN COMMAND...: repeats the command until its output matches.
prints() {
  local deadline=$((SECONDS + 120))
  until "${@:2}" 2>&1 | grep -e "$1"; do
    [ $SECONDS -lt $deadline ] || { echo "FAILED: '${*:2}' does not print '$1'"; exit 1; }
    sleep 1
  done
}

free_ports rpc mqtt modbus
export PERVADE_RPC=http://127.0.0.1:$rpc
start_mosquitto "$mqtt" broker.log
"$root/tests/plant/run.sh" pymodbus "$modbus" &> cooler.log &
"$pervade" -q node --dev --http.port "$rpc" --ws.port "$rpc" &
prints 200 curl --silent --write-out '%{http_code}' "$PERVADE_RPC/ready"

(umask 077 && echo emulated > password)
"$pervade" keys new gateway.json --password password
"$pervade" fund 10ether gateway.json
add() { "$pervade" thing add "$@" --no-check --gateway "0x$(grep -oP '"address":"\K\w+' gateway.json)" > /dev/null; }
add urn:example:plug --mqtt "mqtt://127.0.0.1:$mqtt/tele/plug/SENSOR" --commands tasmota \
  --mapping "$root/contracts/models/climate/json-sensor.mapping.json"
add urn:example:cooler --modbus "127.0.0.1:$modbus" --register temperature=input:0,int16,scale=0.1,unit=Cel

qemu-aarch64-static -L /usr/aarch64-linux-gnu "$gateway" --key gateway.json --password password --journal-dir journal \
  --allow "mqtt://127.0.0.1:$mqtt,modbus+tcp://127.0.0.1:$modbus" --tenants 0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266 &
prints '2 subscribed, 0 connecting' "$pervade" gateway list

mosquitto_pub -p "$mqtt" -q 1 -t tele/plug/SENSOR -m '{"temperature": -18.5}'
prints '-18\.5' "$pervade" thing latest urn:example:plug
prints ' 4\.2' "$pervade" thing latest urn:example:cooler

(state=$(mosquitto_sub -p "$mqtt" -t cmnd/plug/Power -C 1 -W 60) && mosquitto_pub -p "$mqtt" -t stat/plug/RESULT -m "{\"POWER\": \"$state\"}") &
"$pervade" thing write urn:example:plug power ON
echo passed
