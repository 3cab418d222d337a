#!/usr/bin/env bash
# Checks the result of the quick start's example on the node at URL. It needs only curl.
#
#     first-alarm.sh URL
set -euo pipefail
url=$1

# wait_for METHOD PARAMETER PATTERN: repeats the call until its response matches the pattern.
wait_for() {
  local response
  for _ in $(seq 300); do
    response=$(curl --silent --show-error "$url" --header 'content-type: application/json' \
      --data '{"jsonrpc":"2.0","id":1,"method":"'"$1"'","params":['"$2"']}')
    [[ ! $response =~ $3 ]] || return 0
    sleep 0.2
  done
  echo "the response to $1 does not match $3: $response"
  return 1
}

# The explorer lists an open alarm.
wait_for pervade_getAlarms '{"text":"urn:example:cellar","open":true}' '"contract":("0x[0-9a-fA-F]{40}")'
# Its contract has emitted the temperature, in hundredths of a degree.
wait_for eth_getLogs '{"fromBlock":"0x0","address":'"${BASH_REMATCH[1]}"'}' "$(printf '"data":"0x%064x' 3150)"
echo 'the contract raised the alarm'
