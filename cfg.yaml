# Configuration of kv. Every setting stands here with its default. To change one, take the # before
# its name away. A flag of the same name (sessionTimeoutMs: --session-timeout-ms) goes before the
# value in this file.

# --- Encryption ---

# The folder with the certificates of this process, as kv cert makes them. Then everything is
# encrypted, also on the way to ZooKeeper, and only those with a certificate or a token may do
# something.
# Directory, or off. Default off. For master, data, standby, shell, bench, get, put, del, add, list,
# count, watch, export, import, dump, status, explain, plan, admin, user, backup, restore.
#tls: off

# --- Coordinator ---

# The ZooKeeper servers. Name all of them: if one fails, kv uses another.
# List of HOST:PORT, or of HOST for port 2181. Default 127.0.0.1:2181,127.0.0.1:2281,127.0.0.1:2381.
# For master, data, standby, up.
#zk:
#  - 127.0.0.1:2181
#  - 127.0.0.1:2281
#  - 127.0.0.1:2381

# The path of this cluster in ZooKeeper. Each cluster needs its own.
# Path such as /kv: names of letters, digits, dots, dashes and underscores, each after a slash.
# Default /kv. For master, data, standby, up.
#root: /kv

# If ZooKeeper hears nothing from a process for this long, it takes the process for dead. ZooKeeper
# limits the value to 2 to 20 times its tickTime.
# Number of milliseconds from 500 to 60000, or a duration with a unit, such as 1.5s. Default 3000.
# For master, data, standby, up.
#sessionTimeoutMs: 3000

# If a call to ZooKeeper takes longer, it has failed, and kv tries another server.
# Number of milliseconds from 50 to 30000, or a duration with a unit, such as 1.5s. Default 1000.
# For master, data, standby, up.
#callTimeoutMs: 1000

# If a data node holds the lock `register` for longer, the active master breaks it.
# Number of milliseconds from 1000 to 600000, or a duration with a unit, such as 1.5s. Default
# 10000. For master, up.
#registerLockMs: 10000

# --- Cluster: fixed when the cluster is created ---

# A copy promises for this long not to replace its owner. If a data node fails, its keys are
# unavailable for at least this long.
# Number of milliseconds from 100 to 60000, or a duration with a unit, such as 1.5s. Default 600.
# For master, up.
#promiseMs: 600

# The number of slots, and so the most data nodes. A prime.
# Integer from 13 to 1021. Default 137. For master, data, standby, up.
#msn: 137

# Levels of folders in a data folder: 1 has 3 files, 2 have 3 x 5, 3 have 3 x 5 x 7, 4 have 3 x 5 x
# 7 x 11.
# Integer from 1 to 4. Default 2. For master, data, standby, up.
#levels: 2

# --- Copies ---

# The number of copies of each key, on as many nodes. Different hosts go first, then standbys, then
# other data nodes. The active master's value counts.
# Integer from 1 to 100. Default 3. For master, up.
#copies: 3

# The older way to set the replication factor: the number of followers of each slot, so copies minus
# 1. With 0, the factor rises above copies as far as is needed for the owner and every standby.
# Prefer copies.
# Integer from 0 to 100, or off. Default off. For master, up.
#replicas: off

# Nodes of one zone may fail together. So the copies of a key are in different zones, if there are
# enough. By default each host is a zone. If all hosts of a rack may fail together, name the rack
# here.
# Name such as rack-7: a letter, then up to 63 letters, digits, dots, dashes and underscores.
# Default host. For data, standby, up.
#zone: host

# If a node does not answer for this long, its copies are made anew on other nodes. If a key has
# only one copy left, that begins after 5 seconds.
# Number of milliseconds from 1000 to 86400000, or a duration with a unit, such as 1.5s. Default
# 60000. For master, up.
#healAfterMs: 60000

# If fewer copies than this are in sync, writes are refused. The owner's copy counts, too.
# Integer from 1 to 100. Default 1. For data, standby, up.
#minInSync: 1

# If a copy lacks a write of this age, it is no longer in sync, and writes do not wait for it. A
# copy that stores nothing at all is no longer in sync after a second.
# Number of milliseconds from 1000 to 60000, or a duration with a unit, such as 1.5s. Default 5000.
# For data, standby, up.
#lagMsMax: 5000

# After a restart, a data node compares its keys with the other copies, and the most complete copy
# leads. If no other copy answers, it waits this long, and then goes on alone. 0: it does not wait.
# Number of milliseconds from 0 to 3600000, or a duration with a unit, such as 1.5s. Default 30000.
# For data, standby, up.
#waitForCopiesMs: 30000

# With `leased` a data node answers reads alone, and trusts its clocks. With `confirmed` it first
# asks the other copies whether they still follow it. Choose that if a host may pause this machine.
# One of leased, confirmed. Default leased. For data, standby, up.
#reads: leased

# The speed at which a node sends whole slots, to all nodes that catch up together.
# Number of bytes from 65536 (64 KiB) to 1099511627776 (1 TiB), or a size with a unit, such as 64MiB
# or 64MB. Default 67108864. For data, standby, up.
#transferBytesPerSecond: 67108864

# A node compares its slots with their copies, one slot each time; 0: never. A copy that differs
# from the others is fetched again.
# Number of milliseconds from 0 to 3600000, or a duration with a unit, such as 1.5s. Default 1000.
# For data, standby, up.
#compareEveryMs: 1000

# --- Data nodes ---

# Puts of longer keys are refused.
# Number of bytes from 1 to 4096 (4 KiB), or a size with a unit, such as 64MiB or 64MB. Default
# 4096. For data, standby, up.
#keyBytesMax: 4096

# Puts of longer values are refused.
# Number of bytes from 1 to 2097152 (2 MiB), or a size with a unit, such as 64MiB or 64MB. Default
# 1048576. For data, standby, up.
#valueBytesMax: 1048576

# If this many bytes wait to be stored, here or by the copies, writes are refused. Otherwise a disk
# that hangs would fill the memory.
# Number of bytes from 65536 (64 KiB) to 1099511627776 (1 TiB), or a size with a unit, such as 64MiB
# or 64MB. Default 67108864. For data, standby, up.
#pendingBytesMax: 67108864

# The size of one file of the write-ahead log. Two files should hold a little more than
# checkpointBytes: a node then writes the same files again and again.
# Number of bytes from 65536 (64 KiB) to 1073741824 (1 GiB), or a size with a unit, such as 64MiB or
# 64MB. Default 35651584. For data, standby, up.
#segmentBytes: 35651584

# A node makes a checkpoint after this much log. At its next start it reads only the log since the
# checkpoint.
# Number of bytes from 65536 (64 KiB) to 68719476736 (64 GiB), or a size with a unit, such as 64MiB
# or 64MB. Default 67108864. For data, standby, up.
#checkpointBytes: 67108864

# Memory for parts of data files that were read.
# Number of bytes from 0 to 1099511627776 (1 TiB), or a size with a unit, such as 64MiB or 64MB.
# Default 33554432. For data, standby, up.
#cacheBytesMax: 33554432

# If less than this is free on its disk, a node refuses writes and serves only reads. So there is
# always room for a checkpoint.
# Number of bytes from 0 to 1099511627776 (1 TiB), or a size with a unit, such as 64MiB or 64MB.
# Default 100663296. For data, standby, up.
#reserveBytes: 100663296

# Data files are rewritten when their garbage exceeds half of what is alive, and this much more. So
# they never take much more than twice the room of the data.
# Number of bytes from 4096 (4 KiB) to 68719476736 (64 GiB), or a size with a unit, such as 64MiB or
# 64MB. Default 33554432. For data, standby, up.
#compactBytesMin: 33554432

# A node reads its data files in the background, to find bytes that have changed on the disk. This
# is its speed; 0: never.
# Number of bytes from 0 to 1099511627776 (1 TiB), or a size with a unit, such as 64MiB or 64MB.
# Default 1048576. For data, standby, up.
#scrubBytesPerSecond: 1048576

# The number of clients whose results a slot remembers, so that a write that was sent twice takes
# effect once. It remembers the latest 4096 to 8192 results of each client.
# Integer from 1 to 1000000. Default 1000. For data, standby, up.
#clientsMax: 1000

# --- Clients ---

# While operations wait for a new owner, a client checks this often whether its master still lives.
# If the master does not answer, the client uses the next address.
# Number of milliseconds from 10 to 60000, or a duration with a unit, such as 1.5s. Default 300. For
# shell, bench, up, get, put, del, add, list, count, watch, export, import, dump, status, explain,
# plan, admin, user, backup, restore.
#pingPeriodMs: 300

# The time limit of an operation, retries included.
# Number of milliseconds from 100 to 3600000, or a duration with a unit, such as 1.5s. Default 5000.
# For shell, bench, up, get, put, del, add, list, count, watch, export, import, dump, status,
# explain, plan, admin, user, backup, restore.
#timeoutMs: 5000

# --- Messages on standard error ---

# The least important messages that are written.
# One of debug, info, warn, error. Default info. For master, data, standby, up, shell, bench, get,
# put, del, add, list, count, watch, export, import, dump, status, explain, plan, admin, user,
# backup, restore.
#logLevel: info
