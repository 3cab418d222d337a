#!/usr/bin/env bash
# Plays a temperature logger that uploads the trip of the last two and a half hours, with a reading every five minutes.
# The load is at 9 °C for half an hour, and stops in Berlin from reading 25 on.
#
#     drive.sh FILE
#
# FILE holds the output of `pervade thing add --webhook`.
set -euo pipefail
url=$(awk '/^webhook/ { print $2 }' "$1")
secret=$(awk '/^secret/ { print $2 }' "$1")
[ -n "$secret" ] || { echo "$1 has no secret; repeat \`thing add\` with --new-secret" >&2; exit 1; }
now=$(date -r "$1" +%s)

for i in $(seq 0 29); do
  time=$((now - (29 - i) * 300))
  celsius=$((i >= 10 && i < 16 ? 9 : 6))
  millidegrees=$((i < 25 ? 11405 + 80 * i : 13405))
  curl --fail --silent --show-error "$url" --oauth2-bearer "$secret" \
    --data "{\"ts\": $time, \"temperature\": $celsius, \"lat\": 52.5200$((i % 3)), \"lon\": ${millidegrees}e-3}"
done
