# See docs/operate/kubernetes.md. Each `secret` names an existing Secret, which is mounted at /etc/pervade.

# The image that you built from deploy/Dockerfile, with its tag or digest. Required.
image: ""
imagePullSecrets: []

# JSON-RPC carries API keys and private readings between the pods, so the chart needs one of these.
tls:
  # A Secret with tls.crt and tls.key for the nodes' Services, and ca.crt, which their clients trust. cert-manager
  # creates such Secrets. Each rpc-url then starts with https.
  secret: ""
  # Set this instead if a service mesh or the cluster's network encrypts all traffic between pods.
  encryptedNetwork: false

# Whether the validator, the second node and the gateway must run on different machines.
separateMachines: true

# The validator, the second node, the gateway and each sink and archiver can override any of these.
defaults:
  # Additional command-line arguments, and environment variables in the format of a container's `env`.
  args: []
  env: []
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  # The time until a pod must answer probes. A new node first downloads the headers that lead to its checkpoint.
  startupMinutes: 120
  # The volume, which is kept when you uninstall the chart.
  size: 1Gi
  storageClass: ""
  # Use ReadWriteOnce if the storage class has no CSI driver.
  accessMode: ReadWriteOncePod
  existingClaim: ""
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}
  # The Service that is reached from outside: a node's peer-to-peer port, or the gateway's `devicePorts`.
  serviceType: ClusterIP
  serviceAnnotations: {}

validator:
  # The files from `pervade member join`. Required. No pod needs the keys of the admin, the voter or the treasury.
  # `pervade backup` encrypts to backup-recipients.txt, so include that file, but not backup-key.txt.
  secret: ""
  # These replace the ports in node.toml. `p2p` must be the --port of `pervade member init`.
  ports: {p2p: 30303, rpc: 8545, metrics: 9545}
  size: 100Gi
  resources:
    requests: {cpu: "1", memory: 2Gi}

second:
  # The files from `pervade member second-node`. If empty, there is no second node.
  secret: ""
  ports: {p2p: 30303, rpc: 8545, metrics: 9545}
  size: 100Gi
  resources:
    requests: {cpu: "1", memory: 2Gi}

gateway:
  # gateway.json, gateway-password.txt, gateway.toml and rpc-url. If empty, there is no separate gateway.
  secret: ""
  ports: {metrics: 9545}
  # The ports on which gateway.toml listens, for example [{name: webhooks, port: 8443}].
  devicePorts: []
  size: 8Gi

# Sinks by name. The Secret has rpc-url, whose API key needs the roles read and sink. It also has sink-url and the
# files that `args` names. For example:
#   erp:
#     secret: acme-erp
#     args: [--secret, signing-secret, --cursor, /var/lib/pervade/cursor]
sinks: {}

# Archivers by name, one for each node with --history.days. The Secret has rpc-url, whose API key needs the roles read
# and archive, and for S3 also access-key-id and secret-access-key.
# Without `s3`, the archive is on the pod's volume, which then needs a `size`. For example:
#   validator:
#     secret: acme-archiver
#     s3: s3://acme/pervade
#     env: [{name: AWS_REGION, value: eu-central-1}]
archivers: {}
