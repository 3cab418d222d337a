#!/usr/bin/env bash
# Installs the Helm chart on a real API server, and runs its pods and the Compose file with podman. Requires root.
#
#     run.sh IMAGE       IMAGE is built from deploy/Dockerfile, with `podman build --format docker`.
#
# It needs podman, runc, catatonit, jq, mosquitto and python3, and conda-forge's kubernetes-server, kubernetes-client,
# kubernetes-helm, etcd and docker-compose. There is no kubelet or scheduler: `play` prepares the volumes, and all pods share
# one network namespace, in which the Services' names resolve to the loopback address.
set -euo pipefail
image=${1:?the image}
[ -n "${ISOLATED:-}" ] || ISOLATED=1 exec unshare --net "$0" "$@"
ip link set lo up
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
cd "$work"
export KUBECONFIG=$work/kubeconfig CONTAINERS_CONF=$work/containers.conf DOCKER_HOST=unix://$work/podman.sock
export PERVADE_IMAGE=$image PATH=$work/bin:$PATH no_proxy='*'
touch hosts
cat > containers.conf << END
[containers]
base_hosts_file = "$work/hosts"
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
http_proxy = false
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
END

compose() { docker-compose --project-name "check$$" --file network/compose.yaml "$@"; }
finish() {
  local status=$?
  set +e
  for pod in $(podman pod ps --quiet --filter "name=^check$$-"); do
    [ $status = 0 ] || podman pod logs --tail 6 "$pod"
    podman pod rm --force --time 0 "$pod" > /dev/null
  done
  [ ! -S podman.sock ] || compose down --volumes
  [ $status = 0 ] || tail -n 2 ./*.log
  { jobs -p | xargs -r kill -9; wait; } 2> /dev/null
  rm -rf "$work"
}
trap finish EXIT

eventually() {
  local deadline=$((SECONDS + ${TIMEOUT:-120}))
  until "$@" &> attempt.log; do
    [ $SECONDS -lt $deadline ] || { echo "timed out: $*"; exit 1; }
    sleep 2
  done
}
prints() { grep -E -- "$1" <<< "$("${@:2}" 2>&1 | tee -a output.log)"; }
has_block() { pervade checkpoint --rpc "$1" | awk -F: -v least="$2" '$1 >= least { found = 1 } END { exit !found }'; }
upgrade() { helm upgrade --install acme "$root/deploy/helm/pervade" --values values.yaml "$@" > helm.log; }

# Runs the pod that the StatefulSet controller has created. Podman 4 ignores a Secret's mode and fsGroup, so the volumes
# become directories with the permissions that a kubelet would set.
play() {
  local pod=acme-$1 name=check$$-$1 volume mode secret key
  eventually kubectl get pod "$pod"
  kubectl get pod "$pod" -o json > "$pod.json"
  secret=$(jq -r '.spec.volumes[] | select(.name == "settings").secret.secretName' "$pod.json")
  kubectl get secret "$secret" -o json > secret.json
  jq --arg name "$name" --arg work "$work" --slurpfile secret secret.json '
    .metadata = {name: $name} | del(.status) | .spec.hostNetwork = true | .spec.restartPolicy = "Never"
    | .spec.volumes[] |= {name, hostPath: {path: "\($work)/\(.name)/\(.persistentVolumeClaim.claimName // $name)"}}
    | .spec.containers[0].env[] |= {name, value: (.value // ($secret[0].data[.valueFrom.secretKeyRef.key] | @base64d))}
    | del(.spec.containers[0] | .ports, .resources, .livenessProbe, .startupProbe) | .spec.containers[0].imagePullPolicy = "Never"
  ' "$pod.json" > play.json
  jq -r '.spec.volumes[].hostPath.path' play.json | xargs install -d -m 2775 -g "$(jq .spec.securityContext.fsGroup play.json)"
  for volume in settings tls; do
    jq --arg volume "$volume" '.spec.volumes[] | select(.name == $volume).secret' "$pod.json" > volume.json
    kubectl get secret "$(jq -r .secretName volume.json)" -o json > secret.json
    for key in $(jq -r --slurpfile secret secret.json '.items[]?.key // ($secret[0].data | keys[])' volume.json); do
      jq -r --arg key "$key" '.data[$key]' secret.json | base64 -d > "$volume/$name/$key"
    done
    mode=$(jq .defaultMode volume.json)
    chmod "$(printf %o "$mode")" "$volume/$name"/*
  done
  echo "127.0.0.1 localhost $(kubectl get services -o 'jsonpath={..metadata.name}')" > hosts
  podman kube play --quiet play.json > play.log
}

probe() {
  for kind in startupProbe livenessProbe readinessProbe; do
    eventually curl -fsS "$(jq -r ".spec.containers[0].$kind.httpGet"' | "http://127.0.0.2:\(.port)\(.path)"' "acme-$1.json")"
  done
}

echo '== Found a network with the binary of the image'
mkdir bin
podman run --rm --network host --user 0 --volume "$work/bin:/out" --entrypoint cp "$image" /usr/bin/pervade /out
pervade member init acme --host acme-validator-p2p --dir acme
pervade genesis new --chain-id 4242 --empty-block-period-ms 1000 --out genesis.json acme.member.json > genesis.log
pervade member join genesis.json --dir acme
sed -i '/^\[gateway\]/,/^$/d' acme/node.toml
. acme/client.env
key=${PERVADE_RPC##*/}
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 825 -subj /CN=acme -keyout tls.key -out tls.crt \
  -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:acme-validator,DNS:acme-second,IP:127.0.0.1
export SSL_CERT_FILE=$work/tls.crt PERVADE_RPC=https://127.0.0.1:8545/$key
admin=(--key acme-keys/admin.json --password acme-keys/admin-password.txt)

echo '== The API server enforces the restricted profile'
openssl genrsa -out accounts.key 2048
echo "$key,admin,admin,system:masters" > tokens.csv
etcd --unsafe-no-fsync &> etcd.log &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --token-auth-file tokens.csv --advertise-address 192.0.2.1 \
  --service-cluster-ip-range 10.0.0.0/24 --service-account-issuer https://localhost --service-account-key-file accounts.key \
  --service-account-signing-key-file accounts.key &> apiserver.log &
kubectl config set-cluster check --server https://127.0.0.1:6443 --insecure-skip-tls-verify
kubectl config set-credentials admin --token "$key"
kubectl config set-context check --cluster check --user admin --namespace acme
kubectl config use-context check
eventually kubectl get --raw /readyz
kube-controller-manager --kubeconfig kubeconfig --controllers statefulset --leader-elect=false --secure-port 0 &> controller.log &
kubectl create namespace acme
kubectl create serviceaccount default
kubectl label namespace acme pod-security.kubernetes.io/enforce=restricted
prints 'violates PodSecurity' kubectl run unrestricted --image "$image"

echo '== The validator makes blocks'
cat > values.yaml << END
image: $image
tls: {secret: acme-tls}
validator: {secret: acme-validator}
END
kubectl create secret generic acme-validator \
  --from-file=acme/{node.toml,genesis.json,nodekey,api-keys.txt,validator.json,password.txt,agent.json,agent-password.txt,backup-recipients.txt}
kubectl create secret generic acme-tls --from-file={tls.crt,tls.key,ca.crt=tls.crt}
prints 'plain text' upgrade --set tls.secret=
prints 'key twice' upgrade --set second.secret=acme-validator
upgrade
play validator-0
probe validator-0
podman exec "check$$-validator-0-pervade" sh -ec 'test "$(id -u)" = 10001; test ! -w /var/tmp; test ! -w .; getent hosts acme-validator'
eventually has_block "$PERVADE_RPC" 3
if has_block "http://127.0.0.1:8545/$key" 3; then exit 1; fi

echo '== A private reading passes the gateway, the validator, the second node and the sink'
pervade member second-node second --host acme-second-p2p --port 30304 --dir acme "${admin[@]}"
sink_key=$(openssl rand -hex 24)
archiver_key=$(openssl rand -hex 24)
printf '%s\n' "$sink_key read,sink,private" "$archiver_key read,archive,private" >> second/api-keys.txt
kubectl create secret generic acme-second --from-file=second
kubectl create secret generic acme-gateway --from-file=acme/{gateway.json,gateway-password.txt,gateway.toml} \
  --from-literal=rpc-url="https://acme-validator:8545/$key,https://acme-second:8546/$key"
kubectl create secret generic acme-erp --from-literal=rpc-url="https://acme-second:8546/$sink_key" \
  --from-literal=sink-url=http://127.0.0.1:8080 --from-literal=signing-secret="whsec_$(openssl rand -base64 32)"
kubectl create secret generic acme-archiver --from-literal=rpc-url="https://acme-second:8546/$archiver_key"
cat >> values.yaml << END
second: {secret: acme-second, ports: {p2p: 30304, rpc: 8546, metrics: 9546}}
gateway:
  secret: acme-gateway
  ports: {metrics: 9547}
  devicePorts: [{name: webhooks, port: 8443}]
  args: [--allow, "mqtt://127.0.0.1:1883/probe", --tenants, "*"]
sinks:
  erp: {secret: acme-erp, args: [--private, --secret, signing-secret, --cursor, /var/lib/pervade/cursor]}
archivers:
  second: {secret: acme-archiver, size: 1Gi, args: [--private, --interval, 1]}
END
upgrade
mosquitto &> mosquitto.log &
python3 -u - &> webhook.log << END &
from http.server import BaseHTTPRequestHandler, HTTPServer
class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["content-length"])))
        self.send_response(204)
        self.end_headers()
HTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
END
for pod in second-0 gateway-0; do
  play $pod
  probe $pod
done
play sink-erp-0
test ! -e "tls/check$$-sink-erp-0/tls.key"
play archiver-second-0
pervade thing add urn:probe --private --mqtt mqtt://127.0.0.1:1883/probe --no-check "${admin[@]}" \
  --mapping "$root/contracts/models/climate/json-sensor.mapping.json" --gateway "0x$(jq -r .address acme/gateway.json)"
mosquitto_pub -q 1 -r -t probe -m '{"temperature": -18.25}'
eventually grep -F -- -18.25 webhook.log
eventually podman exec "check$$-archiver-second-0-pervade" pervade-archiver export /tmp/probe.csv --private --thing urn:probe
eventually prints 'sink.*"erp"' curl -s http://127.0.0.1:9546/metrics
podman exec "check$$-validator-0-pervade" pervade admin reload
podman exec "check$$-validator-0-pervade" pervade backup /tmp/backup

echo '== A second replica of the validator cannot start'
kubectl scale statefulset acme-validator --replicas 2
play validator-1
eventually prints '/var/lib/pervade/data.*in use' podman logs "check$$-validator-1-pervade"
kubectl scale statefulset acme-validator --replicas 1

echo '== A rollout waits for the old validator, and the new one continues the chain'
# A pod that is bound to a machine remains until its kubelet confirms that it has stopped.
kubectl create -f - <<< '{"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "acme-validator-0"}, "target": {"name": "a"}}'
upgrade --set 'validator.args={--log.format,json}'
eventually prints Terminating kubectl get pod acme-validator-0
[ "$(kubectl get pods -l app.kubernetes.io/component=validator -o 'jsonpath={.items[*].metadata.uid}')" \
  = "$(jq -r .metadata.uid acme-validator-0.json)" ]
podman pod rm --force "check$$-validator-0"
head=$(pervade checkpoint --rpc "https://127.0.0.1:8546/$key" | cut -d: -f1)
kubectl delete pod acme-validator-0 --force --wait=false
play validator-0
grep -q log.format play.json
eventually has_block "https://127.0.0.1:8546/$key" $((head + 3))

echo '== Uninstalling keeps the volumes'
helm uninstall acme
[ "$(kubectl get pvc --no-headers | grep -vc Terminating)" = 5 ]

echo '== The Compose file makes blocks'
pervade testnet init --dir network --validators 2 --empty-block-period-ms 1000 --port 30400 --http.port 8600
podman system service --time 0 "$DOCKER_HOST" &> podman.log &
eventually test -S podman.sock
compose up --detach
eventually has_block http://127.0.0.1:8601 1
podman healthcheck run "check$$-node1-1"
echo passed
