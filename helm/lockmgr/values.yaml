# One region. README.md lists what production needs, and values.schema.json rejects invalid values.

# A single node for development: no anti-affinity, no disruption budget, no network policy, and a small volume. It
# implies openAccess.
development: false

# Allows ports without authentication. Without `access`, everyone who can reach the pods may then take, release and
# manage all locks. Without `tls`, they may act as a node. The chart fails unless you set both of them, or this value.
openAccess: false

# The number of nodes in this region: 1, 3 or 5. `helm upgrade` with another number adds or removes members.
replicaCount: 3

# The name of this region. It is stored on the volumes and cannot be changed later. If it is not set, the region is
# `default`. But a release that is installed with `join` then adds no region: it takes that of a cluster with only one.
# regionId: us-east

# The name of the lockmgr cluster. Nodes reject peers and volumes of other clusters. It cannot be changed later.
clusterId: lockmgr

# The other regions: the name of each, and the hosts of all of its nodes (with port 9091 unless another one is given).
# Regions that create a cluster together must all have the same set of regions.
#   regions:
#     - name: us-west
#       hosts: [lockmgr-us-west-0.lockmgr-us-west-headless.lockmgr-us-west.svc.cluster.local, …]
regions: []

# For a new region of an existing cluster: the gRPC addresses of one or more other regions. Also set regionId. Empty:
# the first installation creates a new cluster.
#   join: ["lockmgr.lockmgr.svc.cluster.local:9090"]
join: []

# A new cluster is created only when all nodes of all regions have answered. false: a quorum is enough, so regions that
# are installed again with empty volumes can create a second cluster while the others are unreachable.
waitForAllFounders: true

# Certificates of the nodes, for all traffic: see README.md. Required unless openAccess is set.
tls:
  # A secret with tls.crt, tls.key and ca.crt.
  existingSecret: ""
  # Creates this secret with cert-manager instead. The issuer must accept names inside of the Kubernetes cluster.
  certManager:
    issuerRef: {}
    #  name: lockmgr
    #  kind: Issuer
    # More names of the nodes, for clients and regions outside of this Kubernetes cluster.
    dnsNames: []
  # Another secret with these keys, for the traffic between nodes. Empty: the secret above.
  peerSecret: ""

# Who may see, hold and manage which locks: see README.md. Required unless openAccess is set.
access:
  # The content of the access file.
  file: {}
  #  principals:
  #    billing:
  #      tokens: ["sha256:…"]
  #      hold: ["billing/"]
  # Instead of `file`: a secret with the file access.json.
  existingSecret: ""
  # A secret whose key `token` is the token of a principal that manages all locks. New nodes need it to join the cluster
  # if they have no certificates.
  tokenSecret: ""
  # The key set for JSON Web Tokens. Either value completes `jwt` in `file`.
  keys:
    # Nodes fetch it from the API server of this Kubernetes cluster, with the token of their service account.
    fromKubernetes: false
    # A config map with the file jwks.json. It is mounted at /etc/lockmgr-keys.
    configMap: ""

# Scheduled backups: see README.md.
backup:
  enabled: false
  # The name of a PersistentVolumeClaim that you have created for the backups of this release.
  claim: ""
  # In the format of cron, and in UTC.
  schedule: "17 * * * *"
  # The number of backups that remain.
  keep: 48
  # The alert LockmgrBackupOld fires if the newest backup is older than this. Adapt it to the schedule. 0: no alert.
  alertAfterHours: 3

# Starts a new cluster from a backup: see README.md. Only an installation with new volumes does this.
restore:
  # The path of the backup in its volume.
  file: ""
  # The PersistentVolumeClaim with this file. All pods mount it at the same time. Empty: backup.claim.
  claim: ""

# Environment variables of the nodes: see docs/reference/SETTINGS.md. A config map stores them, so use no secrets.
# README.md describes CREATE_CLUSTER. Put a text in quotes if YAML would change it: a region called `no` would become
# false, and `0500` an octal number.
config: {}
#  LOG_LEVEL: debug
#  QUORUM_TIMEOUT_MS: 5000
#  LISTEN_HOST: 0.0.0.0  # only IPv4; by default, a node also listens on IPv6

# The name of a secret. Its keys become environment variables of the nodes.
existingSecret: ""

image:
  repository: lockmgr
  # Empty: `latest` for the local image `lockmgr`, and the appVersion of the chart for every other repository.
  tag: ""
  # Instead of a tag: sha256:…
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

service:
  type: ClusterIP
  annotations: {}
  ports:
    grpc: 9090
    http: 8080

# Opens port 9091 for regions in other Kubernetes clusters, with one service per node.
regionService:
  enabled: false
  type: LoadBalancer
  # The address of a node for other regions, as host:port. Kubernetes replaces $(NODE_ID) by the name of the pod, for
  # example "$(NODE_ID).us-east.locks.example.com:9091". Empty: the name of the pod in this Kubernetes cluster.
  address: ""
  # Empty: Local for LoadBalancer, which preserves the source address for the network policy, and Cluster for NodePort.
  # With Cluster, the source is the address of a machine in this cluster, which must be in networkPolicy.regionCidrs.
  externalTrafficPolicy: ""
  annotations: {}
  loadBalancerSourceRanges: []

persistence:
  size: 10Gi
  # Empty: the default storage class. It must be a block device, not NFS, and must flush data to disk on fsync.
  storageClass: ""
  accessModes: [ReadWriteOnce]
  # Whether the volumes are kept when the release is deleted or scaled down.
  retention:
    whenDeleted: Retain
    whenScaled: Retain

resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    # At least 512Mi for a new installation, unless maxOldSpaceMiB is set.
    memory: 2Gi

# The maximum JavaScript heap per thread, in MiB. One or two threads of a node use nearly all of the memory. null: half
# of the memory limit, which leaves memory for the other threads and the page cache. 0: the default of Node.
maxOldSpaceMiB: null

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities:
    drop: [ALL]

serviceAccount:
  create: true
  name: ""
  annotations: {}

# A small pod that ends the list of founders when the cluster exists, and holds updates while a node is unhealthy. It
# needs a role in the namespace. README.md describes what you must do without it.
supervisor:
  enabled: true

podDisruptionBudget:
  enabled: true
  # A majority of the nodes must remain.
  maxUnavailable: 1

# hard: never run two nodes on one machine. soft: avoid it if possible. none: no rule.
antiAffinity: hard
topologySpread:
  enabled: true
  topologyKey: topology.kubernetes.io/zone
  # ScheduleAnyway also works in a Kubernetes cluster with fewer zones than nodes.
  whenUnsatisfiable: ScheduleAnyway

probes:
  startup: { periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 150 }
  liveness: { periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
  readiness: { periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2 }

# The time between the removal of the pod from the endpoints and SIGTERM. After SIGTERM the node transfers its
# leadership.
preStopSeconds: 5
# The total time to stop, including preStopSeconds. At least 30 s must remain after it.
terminationGracePeriodSeconds: 60
# During an update, the next node is restarted only after the previous one has been ready for this time.
minReadySeconds: 10

networkPolicy:
  enabled: true
  # The peers that may connect to the client ports. Default: all pods of the Kubernetes cluster, and nothing outside of
  # it.
  clients:
    - namespaceSelector: {}
  # The addresses of nodes in other Kubernetes clusters, for incoming and outgoing connections. Outgoing connections are
  # allowed to the ports in regions[].hosts.
  regionCidrs: []
  # The addresses from which nodes fetch a key set, such as the endpoints of the API server. Empty: all addresses.
  issuerCidrs: []
  # Additional rules, in the format of a NetworkPolicy.
  extraIngress: []
  extraEgress: []

# Adds the pods to an Istio mesh. The routing rules are in the chart lockmgr-istio.
istio:
  enabled: false
  namespace: istio-system

serviceMonitor:
  enabled: false
  interval: 15s
  scrapeTimeout: 10s
  # A secret whose key `token` is sent to the nodes. For the usage of all principals, its principal must see all locks.
  tokenSecret: ""
  labels: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

# The image for `helm test`, which must contain Node. Empty: the image of the nodes.
test:
  image: ""
