# Use 1 for a standalone server, or 3 or more for a cluster that tolerates the loss of any one node.
# Changing this value does not convert a standalone server into a cluster. For that, see
# "Expanding a single node into a cluster" in docs/operations/adding-and-removing-nodes.md.
nodes: 3

drives:
  count: 4                 # Drives per node. Each drive is a separate volume.
  size: 100Gi
  storageClass: ""         # If empty, the default StorageClass is used.

# Volumes on SSDs for the drives' metadata. One is enough in a cluster, but a standalone server needs
# several, or the setting accept-metadata-risk. See docs/operations/metadata-on-ssds.md.
metadataVolumes:
  count: 0                 # Volumes per node. If 0, each drive stores its own metadata.
  size: 20Gi
  storageClass: ""

# The volume for the markers that detect unmounted disks. Without a claim, the markers last as long as
# the pod. If claim is null, only a standalone server that `helm install` creates gets one.
markerVolume:
  claim: null              # true or false. It cannot change after the installation.
  size: 1Gi
  storageClass: ""         # If empty, that of the drives is used.

# Never schedule two nodes on one machine. Set this to false only for a trial, because the failure of
# one machine can then take down several nodes. If unset, it is true unless a chart before 0.9.0
# installed the release.
strictPlacement: null

# Give all nodes one --join list, so that any pod with empty volumes joins the existing cluster.
# Images before 0.9.0 reject it. If unset, it is true unless a chart before 0.9.0 installed the release.
sharedJoinList: null

# Buckets, users and policies; see docs/guides/declared-state.md. secret:NAME/KEY refers to a key of
# an existing Secret. The server applies changes without a restart, and never deletes an item.
state: {}
#  buckets:
#    uploads: {versioning: enabled}
#  users:
#    app:
#      policies: [AmazonS3FullAccess]
#      keys: {app-key: "secret:app-s3/secret-key"}

profile: ""                # Erasure profile, such as 4+2. If empty, it depends on the drive and node counts.

image:
  repository: ostraka
  tag: ""                  # If empty, the chart's appVersion is used.
  pullPolicy: IfNotPresent
imagePullSecrets: []       # Names of Secrets, in addition to global.imagePullSecrets.

fullnameOverride: ""       # Prefix of all names, up to 46 characters. Do not change it after installation.

# Name of a Secret that contains OSTRAKA_ROOT_ACCESS_KEY and OSTRAKA_ROOT_SECRET_KEY. If empty, root
# credentials are generated at the first start and stored on the drives.
rootKeysSecret: ""

# Name of a Secret whose key "secret" contains the cluster secret (at least 32 random characters).
# If empty, the rollout controller generates one at the first installation.
clusterSecret: ""

# Name of a Secret that contains tls.crt and tls.key, such as one from cert-manager. Enables HTTPS.
tlsSecret: ""

# Alerts and the heartbeat; see docs/operations/alerts.md. The server reloads the Secret without a restart.
alerts:
  secret: ""               # Name of a Secret that contains the URLs.
  urlsKey: alert-url       # Its key with one alert URL per line. Set it to "" for only a heartbeat.
  heartbeatKey: ""         # Its key with the heartbeat URL, if any.

# Additional server settings. See docs/reference/configuration.md.
settings: {}
#  domain: [s3.example.net, s3.example.org]
#  cache-size: 1GiB

# Lets the nodes verify this cluster's service account tokens, for roles that trust them. The nodes
# get a service account without any role. See docs/guides/identity-providers.md.
serviceAccountTokens: true

# The rollout controller restarts the nodes of a cluster one at a time.
rollout:
  image: ""                # REPOSITORY:TAG. If empty, the nodes' image is used.
  podAnnotations: {}
  resources:
    requests: {cpu: 10m, memory: 64Mi}

service:
  type: ClusterIP
  port: 9000
  annotations: {}

ingress:
  enabled: false
  className: ""
  annotations: {}          # For ingress-nginx, set nginx.ingress.kubernetes.io/proxy-body-size: "0".
  host: ""                 # Host name of the S3 API.
  consoleHost: ""          # Host name of the web console. Also sets console-url and public-host.
  extraHosts: []           # Further names of the S3 API, such as "*.s3.example.net".
  tls: []                  # As in an Ingress: [{secretName: s3-tls, hosts: [s3.example.net]}]

# A ServiceMonitor for the Prometheus Operator. The chart generates a metrics token for it.
serviceMonitor:
  enabled: false
  labels: {}
  endpoint: {}             # Further fields of the endpoint, such as interval, tlsConfig and authorization.

# Change these only to rebuild a node that has lost its volumes; see docs/operations/kubernetes.md.
firstNode:
  join: false              # Join the existing cluster instead of creating one.
  port: 7000               # Port for other nodes. Gossip uses the next port.
otherNodes:
  port: 7000

# Pods run as user and group 10001. With openshift: true, OpenShift assigns the IDs instead.
openshift: false
podSecurityContext: {}     # These fields replace those of the chart's restricted defaults.
securityContext: {}

# Additions to the nodes' pods. These four lists, state, rootKeysSecret, tlsSecret and alerts.secret
# can contain templates, such as "{{ .Release.Name }}-s3".
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

podAnnotations: {}
podLabels: {}
priorityClassName: ""
resources: {}
affinity: {}
nodeSelector: {}
tolerations: []
# Pods are spread across the values of this Kubernetes node label.
topologyKey: kubernetes.io/hostname
