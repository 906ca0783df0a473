# commands/manual/reference/helm-values.md lists these values. A key that is not in this file fails an install.

# Built from scripts/container/Containerfile, and pushed to your registry.
image: kv:latest
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The objects have the release's name. With nameOverride that is RELEASE-NAME, and fullnameOverride replaces it.
# The volume claims have that name too, so choose it at the install.
nameOverride: ""
fullnameOverride: ""

# 1, or at least 3. After you raise it from 1, delete pod 0, so that it restarts with its peers.
# Before you lower it, drain the last pods with kv admin drain.
replicas: 3
# With true, no two replicas share a Kubernetes node. With false, they avoid it if they can.
separateNodes: true
clusterDomain: cluster.local

# A Secret with the password, and the key under which it has that. The chart needs this, tlsSecret or
# allowNoPassword.
passwordSecret: ""
passwordSecretKey: password
# Runs without a password. Unless there is TLS, whoever reaches the pods can then read and change the data.
allowNoPassword: false
# Further users, by name. Each has Redis' ACL rules, and a password in a Secret:
#   shop: { rules: "~shop:* +@all", passwordSecret: shop, passwordSecretKey: password }
users: {}
# A Secret with ca.crt, tls.crt and tls.key, as kv cert node writes them. Without one, traffic is not encrypted.
tlsSecret: ""
# Accepts plain connections beside those with TLS. A running release needs this while it turns TLS on.
tlsTransition: false

# Sentinel clients ask at this port. 0: no Sentinel. null: the Redis port also answers as a Sentinel.
sentinelPort: 26379
# Lets Sentinel clients read from replicas. All pods but the primary then call themselves replicas, so a client that
# checks the role, such as StackExchange.Redis, can no longer write through the Service without Sentinel mode.
announceReplicas: false
# With leased, reads save a round trip, but rely on clocks. With followers, every pod also serves reads from its own
# replica. See commands/manual/tasks/read-from-replicas.md.
reads: confirmed
# Needed beside reads: leased, since --reuse-values may bring that along from an older chart, where it was the default.
allowLeasedReads: false
# Tells clients such as Valkey GLIDE each pod's zone. It is the pod's label topology.kubernetes.io/zone, which Kubernetes
# copies from the node from version 1.35 on. A pod without that label announces no zone.
announceZones: false

# The number of shards, which is fixed when the cluster is founded. 1: a single slot. See commands/manual/tasks/create-a-sharded-cluster.md.
shards: 1
# Clients of Redis Cluster use one port for each shard, from this one up, such as 7000. 0: there are no such ports.
shardPort: 0

# The continuous archive, from which any second can be restored. commands/manual/archive.md explains it.
archive:
  # s3://BUCKET/PREFIX, of this cluster alone. Empty: no archive.
  url: ""
  keep: 7d
  # A Secret with the key "archive.key". Without one, the archive is not encrypted.
  keySecret: ""
  # Set the region for AWS, or the endpoint for another store.
  region: ""
  endpoint: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; or a role that trusts the pods' service account.
  credentialsSecret: ""
  roleArn: ""
  # A ConfigMap with ca.crt, if the store has a CA of its own.
  caConfigMap: ""
  # The archive from which a new cluster gets its data. It is ignored if the volumes have data.
  restoreFrom: ""

# Empty: the namespace's default.
serviceAccountName: ""

# More directives and flags of kv server, such as [--notify-keyspace-events, Ex].
args: []
# The text of a redis.conf. A change restarts the pods. It is stored in a ConfigMap, so keep passwords out of it.
config: ""

storage:
  # Raising it takes a few commands, which helm upgrade prints.
  size: 20Gi
  # Empty: the cluster's default.
  className: ""

# A pod needs at least 500m of CPU and 512Mi of memory. The memory budget follows from the limit, and leaves room for
# ZooKeeper's Java. A CPU limit stalls the server in bursts, which slows every write.
resources:
  requests: { cpu: "1", memory: 2Gi }
  limits: { memory: 2Gi }

nodeSelector: {}
tolerations: []
# It is added to the chart's own rules: that of separateNodes, and a preference for separate zones.
affinity: {}
# A constraint needs only its topologyKey: the defaults are maxSkew 1, ScheduleAnyway, and this release's pods.
topologySpreadConstraints: []
priorityClassName: ""

# These add to the chart's own settings, which meet the standard "restricted": user and group 65534, a read-only root file
# system, and no capabilities. A key here replaces the chart's.
podSecurityContext: {}
securityContext: {}
# Leaves the IDs of the user and the group to the platform, as OpenShift demands.
openshift: false

# For all objects and pods.
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}

# The Service for clients. Only as a ClusterIP does it have the port of the console and the metrics.
service:
  type: ClusterIP
  labels: {}
  annotations: {}
  loadBalancerSourceRanges: []
  # Of both Services, such as PreferDualStack. Empty: the cluster's default.
  ipFamilyPolicy: ""
  # PreferSameZone sends a client to a pod in its own zone, if one is ready. Before Kubernetes 1.34, write PreferClose.
  trafficDistribution: ""

# With it, only the release's pods reach the ports between the servers.
networkPolicy:
  enabled: false
  # Who may reach the Redis, Sentinel and shard ports, as NetworkPolicy peers. Empty: everybody.
  clients: []
  # Who may reach the port of the console and the metrics. Empty: the same as clients.
  monitoring: []

# These need the Prometheus Operator.
metrics:
  podMonitor:
    enabled: false
    labels: {}
    interval: 15s
    # A Secret with the key "token", which has the token of a user. Empty: Prometheus logs in with passwordSecret.
    tokenSecret: ""
  # The alerts of scripts/monitoring, for this release's pods.
  prometheusRule:
    enabled: false
    labels: {}

# Additions to the pods, in Kubernetes' own syntax. The variables and mounts are those of kv's container.
sidecars: []
initContainers: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
