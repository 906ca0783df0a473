# Configuration of kv. Every setting is listed with its default. To change one, remove the # before
# its name. A flag of the same name (sessionTimeoutMs: --session-timeout-ms) overrides this file. A
# number without a unit is in milliseconds or bytes. Masters are kv master, kv up and kv server;
# nodes are kv data, kv standby, kv up and kv server; servers are both. Clients are the commands
# that connect to a cluster.

# --- Encryption ---

# The directory with this process's certificates, as kv cert writes them. With it, all connections
# use TLS, also those to ZooKeeper, and every client needs a certificate or a token.
# Directory, or off. For servers and clients.
#tls: off

# With `yes`, a process with tls also talks to those without it, so that a running cluster can turn
# TLS on one machine at a time. kv admin require-tls ends that, except for Redis clients.
# One of no, yes. For servers and clients except kv redis.
#tlsTransition: no

# --- Coordinator ---

# The ZooKeeper servers. List all of them: if one fails, kv uses another.
# List of HOST:PORT, or of HOST for port 2181. For servers.
#zk: [127.0.0.1:2181, 127.0.0.1:2281, 127.0.0.1:2381]

# The path of this cluster in ZooKeeper. Each cluster needs its own.
# Path such as /kv: names of letters, digits, dots, dashes and underscores, each after a slash. For
# servers.
#root: /kv

# ZooKeeper expires the session of a process that is silent for this long. It clamps the value to 2
# to 20 times its tickTime.
# From 500ms to 1min. For servers.
#sessionTimeoutMs: 3s

# The timeout of one call to ZooKeeper; kv then tries another server. If it is not set, it is at
# most half of sessionTimeoutMs. After a write has timed out, writes get five times as long until
# one is prompt.
# From 50ms to 30s. For servers.
#callTimeoutMs: 1s

# The active master breaks the lock `register` if a data node holds it for longer. If it is not set,
# it is at least twice sessionTimeoutMs.
# From 1s to 10min. For masters.
#registerLockMs: 10s

# --- Cluster: fixed when the cluster is created ---

# Lease duration: a follower does not take over for this long after a heartbeat. If a data node
# fails, its keys are unavailable for at least this long.
# From 100ms to 1min. For masters.
#promiseMs: 600ms

# Divides the hash slots of Redis Cluster into this many ranges, each with its own log and owner.
# Keys with the same {tag} share a shard. It takes the place of msn.
# Integer from 1 to 64, or off. For servers.
#shards: off

# The number of slots, which is also the most data nodes that the cluster can have. 1 makes a
# single-slot cluster, and a prime from 13 on a labelled ring. The default of kv server is 1.
# Integer from 1 to 1021. For servers.
#msn: 137

# Directory levels of a data directory: 1 level has 3 data files, 2 have 3 x 5, 3 have 3 x 5 x 7, 4
# have 3 x 5 x 7 x 11.
# Integer from 1 to 4. For servers.
#levels: 2

# --- Replication ---

# The replication factor: the number of nodes that store each key, including its owner. Placement
# prefers other zones, then standbys, then other data nodes. The active master's value applies. If
# it is not set, it rises to minInSync.
# Integer from 1 to 100. For masters.
#copies: 3

# The older way to set the replication factor: the number of followers of each slot, so copies minus
# 1. With 0, the factor rises above copies as far as is needed for the owner and every standby.
# Prefer copies.
# Integer from 0 to 100, or off. For masters.
#replicas: off

# The failure domain of this node. The replicas of a key are in different zones if there are enough.
# By default each host is a zone; name the rack here if its hosts may fail together.
# Name such as rack-7: a letter, then up to 63 letters, digits, dots, dashes and underscores. For
# nodes.
#zone: host

# If a node is silent for this long, its replicas are rebuilt on other nodes. For a slot with only
# one replica left, that begins after 5 seconds.
# From 1s to 1d. For masters.
#healAfterMs: 1min

# Writes are refused while fewer replicas than this are in sync. The owner counts as one. `auto` is
# 2 once three nodes have run at one time, unless copies is below 3, and otherwise 1. Only kv admin
# drain lowers that count of nodes. With kv server --peers, `auto` is always 2.
# Integer from 1 to 100, or auto. For nodes.
#minInSync: auto

# A follower that lacks a write of this age leaves the in-sync set, and writes stop waiting for it.
# A follower that acknowledges nothing at all leaves after a second.
# From 1s to 1min. For nodes.
#lagMsMax: 5s

# With `step-aside`, a node whose disk, CPU or network is much slower than those of the other
# replicas gives up its slots, and writes stop waiting for it. With `stay`, it stays in sync, and
# sets the pace. Give all servers the same value.
# One of step-aside, stay. For servers.
#stragglers: step-aside

# After a restart, a data node compares its slots with the other replicas, and the most complete one
# leads. If it had not stopped in order and no other in-sync replica answers, it waits until they
# have been silent for this long, and then serves without them (an unclean election). `auto` waits
# for 30 s, and in a slot of three or more replicas also until most of them have answered, in sync
# or not. A duration lets a lone node serve, although its disk may be old. 0: it does not wait.
# `never`: it waits until an in-sync replica answers. kv admin force-owner ends any wait.
# From 0 to 1h, or never, or auto. For nodes.
#waitForCopiesMs: auto

# With `confirmed`, an owner answers a read once its followers have confirmed that it still is the
# owner, which takes a round trip and relies on no clock. With `leased`, it answers at once under
# its lease, so a read can be stale if a hypervisor hides a pause from the machine's clocks.
# `followers` is like `leased`, and the node also answers short reads of its Redis port from the
# replicas that it follows.
# One of confirmed, leased, followers. For nodes.
#reads: confirmed

# The rate limit for snapshots that this node sends, to all followers together.
# From 64KiB to 1TiB. For nodes.
#transferBytesPerSecond: 64MiB

# The disk space for writes that a follower or a backup has yet to read. It must hold what is
# written during one snapshot. It is given up when the disk is nearly full.
# From 0 to 1TiB. For nodes.
#spoolBytesMax: 32GiB

# A node compares one of its slots with the slot's replicas this often; 0: never. A replica that
# differs from the others is fetched again.
# From 0 to 1h. For nodes.
#compareEveryMs: 1s

# --- Data nodes ---

# Puts of longer keys are refused.
# From 1 to 60KiB. For nodes.
#keyBytesMax: 60KiB

# Puts of longer values are refused. Redis commands store them in pages.
# From 1 to 2MiB. For nodes.
#valueBytesMax: 1MiB

# The number of Redis databases. The cluster takes the highest number that any node has ever asked
# for. A database without keys costs nothing.
# Integer from 1 to 65536. For nodes.
#databases: 16

# Writes are refused while this many bytes wait to be stored, here or on the followers. Otherwise a
# stalled disk would fill the memory.
# From 64KiB to 1TiB. For nodes.
#pendingBytesMax: 64MiB

# The size of one segment of the write-ahead log. Two segments should hold a little more than
# checkpointBytes, so that the node can reuse them.
# From 64KiB to 1GiB. For nodes.
#segmentBytes: 34MiB

# A node writes a checkpoint after this much log. At its next start it replays only the log after
# the checkpoint.
# From 64KiB to 64GiB. For nodes.
#checkpointBytes: 64MiB

# The memory budget of the process. When the index of keys fills it, writes that add data are
# refused. A command for which it has no room waits, or is refused. 0: 75 % of the memory of the
# container or machine, after 96 MiB for the ZooKeeper that --peers starts.
# From 0 to 16TiB. For nodes and kv redis.
#memoryBytesMax: 0

# Memory for the read cache of the data files. Unless it is raised, it shrinks with a memory budget
# below 1.5 GiB.
# From 0 to 1TiB. For nodes.
#cacheBytesMax: 32MiB

# With `yes`, KNN on vector fields that declare HNSW is several times faster, but may rarely miss
# one of the nearest. Give all nodes the same.
# One of no, yes. For nodes.
#searchApproximate: no

# With less free disk space than this, a node refuses writes and serves only reads. So there is
# always space for a checkpoint.
# From 0 to 1TiB. For nodes.
#reserveBytes: 96MiB

# Data files are compacted when their garbage exceeds half of the live data plus this much. So they
# never take much more than twice the space of the data.
# From 4KiB to 64GiB. For nodes.
#compactBytesMin: 32MiB

# The rate at which a node reads its data files in the background to detect corruption; 0: never.
# From 0 to 1TiB. For nodes.
#scrubBytesPerSecond: 1MiB

# The number of clients whose results a slot keeps for deduplication, so that a retried write is
# applied at most once. It keeps the latest 4096 to 8192 results of each client. A single slot keeps
# 16 times as many clients.
# Integer from 1 to 1000000. For nodes.
#clientsMax: 1000

# --- Archive ---

# Where the active master stores every change, so that kv restore can go back to any moment: a
# directory that exists, or s3://BUCKET/PREFIX. Give all masters the same, and each cluster its own.
# Directory or s3://BUCKET/PREFIX, or off. For masters.
#archive: off

# The file with the key that encrypts the archive, as openssl rand -hex 32 prints one.
# File, or off. For masters.
#archiveKey: off

# How long the archive keeps a moment, such as 7d. A shorter period applies only to later moments,
# and only once the longer one has passed.
# From 1min to 3660d. For masters.
#archiveKeep: 7d

# The time between two moments of a single-slot cluster that takes writes, such as 5s. Each moment
# costs requests to the store. If all machines are lost, so are the writes of up to this time.
# From 1s to 10s. For masters.
#archiveEvery: 1s

# --- Clients ---

# While operations wait for a new owner, a client pings its master this often, and moves to the next
# address if there is no reply. If it is not set, it is at most half of timeoutMs.
# From 10ms to 1min. For clients.
#pingPeriodMs: 300ms

# The timeout of an operation, including its retries.
# From 100ms to 1h. For clients.
#timeoutMs: 5s

# --- Redis front ends ---

# Which commands of a pipeline keep their order. With strict, all do, as in Redis. With keys,
# commands on different keys run in parallel: that is faster, but others may see a later write
# without an earlier one.
# One of keys, strict. For nodes and kv redis.
#redisOrder: strict

# The name of the master that clients in Sentinel mode ask for, or several with spaces between them.
# Word of up to 200 ASCII characters, or up to 64 of them. For nodes and kv redis.
#sentinelName: mymaster

# --- Logging to standard error ---

# The lowest level of log messages that is written.
# One of debug, info, warn, error. For servers and clients.
#logLevel: info

# --- Only for tests ---

# Long Redis values are stored in pieces of up to this size, and what counts as long follows from
# it. A low value lets short values take the paths of long ones.
# From 1 to 256KiB. For nodes.
#pieceBytes: 256KiB

# A Redis command that changes more keys and pages than this, or does as much work, counts as large,
# and is logged in parts. A low value lets small commands take the paths of large ones.
# Integer from 0 to 16384. For nodes.
#largeRows: 16384
