# Built from scripts/container/Containerfile, and pushed to your registry.
image: kv:latest
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# 1, or at least 3. After you raise it from 1, delete pod 0, so that it restarts with its peers.
# Before you lower it, drain the last pods with kv admin drain.
replicas: 3
# With true, no two replicas share a Kubernetes node. With false, they avoid it if they can.
separateNodes: true
clusterDomain: cluster.local

# A Secret with the key "password".
passwordSecret: ""
# A Secret with ca.crt, tls.crt and tls.key, as kv cert node writes them. Without one, traffic is not encrypted.
tlsSecret: ""

# Sentinel clients ask at this port. 0: no Sentinel. null: the Redis port also answers as a Sentinel.
sentinelPort: 26379
# Lets Sentinel clients read from replicas. All pods but the primary then call themselves replicas, so a client that
# checks the role, such as StackExchange.Redis, can no longer write through the Service without Sentinel mode.
announceReplicas: false

# The number of shards, which is fixed when the cluster is founded. 1: a single slot. See commands/manual/sharding.md.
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

storage:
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
