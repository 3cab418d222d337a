#!/usr/bin/env bash
# seaweedfs 4.18, conda-forge.
# Standard:  Parquet and S3
# Guess:     ListObjectsV2 returns keys in byte order, so `start-after` returns every greater key.
# Behavior:  SeaweedFS sorts by path segment. `meter/1` comes before `meter-2`, and a listing after `meter-2` omits it.
# Output:    all: meter/1 meter-2 pump; after meter-2: pump
set -euo pipefail
folder=$(mktemp -d)
trap 'kill -9 $(jobs -p) 2>/dev/null || true; wait 2>/dev/null; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --quiet --yes --prefix "$folder/env" --channel conda-forge seaweedfs=4.18 >/dev/null
flags=()
for name in {master,volume,filer,s3}.port{.grpc,}; do
  port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
  flags+=("-$name=$port")
done
echo '{"identities": [{"name": "anonymous", "actions": ["Admin"]}]}' >s3.json
env/bin/weed server -dir=. -ip=127.0.0.1 -master.peers=none -master.telemetry=false -s3 -s3.config=s3.json -s3.port.iceberg=0 "${flags[@]}" >log 2>&1 &
s3() { curl --silent --fail --noproxy '*' --max-time 30 --retry 60 --retry-delay 1 --retry-all-errors "${@:2}" "http://127.0.0.1:$port/readings$1"; }
s3 '' -X PUT
for key in meter-2 meter/1 pump; do s3 "/$key" -X PUT -H 'content-type: text/plain' -d 21.5; done
list() { s3 "?list-type=2$1" | grep -oP '(?<=<Key>)[^<]+' | xargs; }
seen="all: $(list ''); after meter-2: $(list '&start-after=meter-2')"
echo "$seen"
[ "$seen" = 'all: meter/1 meter-2 pump; after meter-2: pump' ]
