/** Every fault that can last in a running server: what it is, when it counts, and the way out. See `troubles.ts`. */

import type { LogLevel } from "./ports.ts";

export interface TroubleType {
  /** The kind of its problem in the verdict. */
  readonly kind:
    | "certificates"
    | "coordinator"
    | "disks"
    | "indexes"
    | "keys"
    | "memory"
    | "replicas"
    | "servers"
    | "voters";
  /**
   * What it means for the verdict. A `note` does not count. A `symptom` usually has a cause that the verdict names, so it
   * is a problem only if there is no other. `unavailable` means that clients cannot use the slots of this server.
   */
  readonly weight: "note" | "symptom" | "degraded" | "unavailable";
  readonly level: LogLevel;
  /** The message of the log, and the start of the problem's text. */
  readonly what: string;
  readonly todo: string;
  /** It counts once it has lasted this long. */
  readonly graceMs: number;
  /** It is logged at the first report after this time. The default is 0. */
  readonly quietMs?: number;
  /** It ends by itself if it is not reported for this long. That suits a loop that works for many slots. */
  readonly lapseMs?: number;
  /** How often it is logged again. */
  readonly logPeriodMs?: number;
}

/** A few attempts fit into this time, and so does a failover. */
const RETRIES_MS = 10_000;
/** A wait is explained after this time. */
const WAIT_MS = 5000;
/** How long a fault is shown whose end kv cannot observe. */
const REMEMBERED_MS = 600_000;
const DAY_MS = 86_400_000;

const CHECK_DISK = "check the free space and the free inodes of that disk, and the limit of open files";

/** The troubles by their names, which are stable: they are the labels of `kv_troubles`. */
export const TROUBLE_TYPES = {
  "files-gone": {
    kind: "disks",
    weight: "degraded",
    level: "error",
    what: "the data directory has lost files, so writes are refused, and its keys end with this process",
    todo:
      "if the files were moved, move them back. Otherwise keep this server running until its keys are safe: " +
      "on other replicas, or in a backup that you take now. Then start it on a new directory",
    graceMs: 0,
  },
  "log-gone": {
    kind: "disks",
    weight: "degraded",
    level: "error",
    what: "a file of the log is gone, so a crash would lose writes until the next checkpoint has ended",
    todo:
      "keep this server running: it takes that checkpoint now. Stop whatever deletes files in its directory",
    graceMs: 0,
  },
  "checkpoints": {
    kind: "disks",
    weight: "degraded",
    level: "warn",
    what: "checkpoints fail, so the log grows",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: WAIT_MS,
  },
  "compaction": {
    kind: "disks",
    weight: "symptom",
    level: "warn",
    what: "compaction fails, so the space of old values is not freed",
    todo: `${CHECK_DISK}. kv tries again after the next checkpoint`,
    graceMs: RETRIES_MS,
  },
  "saved-ring": {
    kind: "disks",
    weight: "symptom",
    level: "warn",
    what: "the ring cannot be saved, so a recovery without ZooKeeper would find an old one",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: RETRIES_MS,
    quietMs: WAIT_MS,
  },
  "clock-offsets": {
    kind: "disks",
    weight: "symptom",
    level: "warn",
    what: "cannot save the clock offsets; TTLs may be off after a restart",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: RETRIES_MS,
    lapseMs: RETRIES_MS,
  },
  "cleanup": {
    kind: "disks",
    weight: "symptom",
    level: "warn",
    what: "flushed keys or deleted collections cannot be removed, so their space is not freed",
    todo: "remove the cause. kv keeps trying",
    graceMs: 3 * RETRIES_MS,
    quietMs: RETRIES_MS,
    lapseMs: WAIT_MS,
  },
  "directory-sync": {
    kind: "disks",
    weight: "note",
    level: "warn",
    what:
      "this file system cannot fsync a directory, so a power loss may undo the creation or renaming of a " +
      "file, and lose the writes in it",
    todo: "prefer a local file system or a volume",
    graceMs: 0,
  },
  "rdb-file": {
    kind: "disks",
    weight: "note",
    level: "warn",
    what: "the saves of the save points fail, so the RDB file gets stale",
    todo:
      'remove the cause, or set save "" if nothing reads that file. kv itself has all writes, and keeps trying',
    graceMs: RETRIES_MS,
    quietMs: WAIT_MS,
  },
  "small-disk": {
    kind: "disks",
    weight: "note",
    level: "warn",
    what: "the disk is too small for maxmemory",
    todo: "free some space, enlarge the volume, or lower maxmemory",
    graceMs: 0,
  },
  "refused-slot": {
    kind: "replicas",
    weight: "degraded",
    level: "warn",
    what: "a follower keeps refusing a slot, so its replica does not catch up",
    todo: "remove the cause at that follower. The owner asks it again within a minute",
    graceMs: 0,
    lapseMs: 9 * RETRIES_MS,
  },
  "spool-overrun": {
    kind: "replicas",
    weight: "note",
    level: "warn",
    what: "the writes during a snapshot did not fit in the spool, so further snapshots follow",
    todo: "free some disk space, or raise spoolBytesMax",
    graceMs: 0,
  },
  "quarantine": {
    kind: "replicas",
    weight: "degraded",
    level: "warn",
    what: "a replica cannot be quarantined in aside/ yet, so it stays as it is and does not catch up",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: RETRIES_MS,
    // An owner that is refused asks again within a minute.
    lapseMs: 9 * RETRIES_MS,
  },
  "salvage": {
    kind: "replicas",
    weight: "degraded",
    level: "error",
    what: "a replica could not be salvaged, so the slot that was forced on it is not served",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: WAIT_MS,
    lapseMs: RETRIES_MS,
  },
  "index-definitions": {
    kind: "indexes",
    weight: "degraded",
    level: "error",
    what: "the definitions of the search indexes cannot be read",
    todo: "if a newer version of kv has written them, upgrade this server. Otherwise check its disk",
    graceMs: RETRIES_MS,
  },
  "certificate-expired": {
    kind: "certificates",
    weight: "unavailable",
    level: "error",
    what: "a certificate has expired, so new connections fail",
    todo: "issue a new one, and copy it to all servers at once. They load it without a restart",
    graceMs: 0,
  },
  "certificate-ends": {
    kind: "certificates",
    weight: "note",
    level: "warn",
    what: "a certificate expires soon, and new connections will fail then",
    todo: "issue a new one, and copy it to one server after the other",
    graceMs: 0,
    logPeriodMs: DAY_MS,
  },
  "certificate-files": {
    kind: "certificates",
    weight: "degraded",
    level: "warn",
    what: "new certificates are not used; the previous ones stay in use",
    todo: "correct the files before the next restart, which would fail with them",
    // Operators replace the files one by one.
    graceMs: 6 * RETRIES_MS,
    logPeriodMs: DAY_MS,
  },
  "tls-transition": {
    kind: "certificates",
    weight: "symptom",
    level: "warn",
    what: "a step of turning TLS on has failed; retrying",
    todo: "start all servers, and check that they reach each other",
    graceMs: 3 * RETRIES_MS,
  },
  "zookeeper": {
    kind: "voters",
    weight: "degraded",
    level: "error",
    what: "ZooKeeper does not start, or keeps ending",
    todo: "repair Java, ZooKeeper or what else this names. kv keeps trying",
    graceMs: RETRIES_MS,
    // A test start may take 45 s.
    lapseMs: 6 * RETRIES_MS,
  },
  "peers": {
    kind: "voters",
    weight: "symptom",
    level: "warn",
    what: "a step of joining the peers has failed; retrying",
    todo: "check the disk of this machine, and that it reaches the others",
    graceMs: RETRIES_MS,
  },
  "coordinator": {
    kind: "coordinator",
    weight: "symptom",
    level: "warn",
    what: "a coordinator call failed; retrying",
    todo: "check that ZooKeeper runs, admits this server, and has room on its disk",
    graceMs: RETRIES_MS,
    quietMs: RETRIES_MS,
  },
  "zookeeper-refusal": {
    kind: "coordinator",
    weight: "degraded",
    level: "error",
    what: "ZooKeeper refuses this server; retrying",
    todo: "correct what this names, in the settings of ZooKeeper or of this server",
    graceMs: WAIT_MS,
    lapseMs: RETRIES_MS,
    logPeriodMs: 6 * RETRIES_MS,
  },
  "secret": {
    kind: "coordinator",
    weight: "symptom",
    level: "warn",
    what: "the secret of the machines cannot be read or stored",
    todo: "check that ZooKeeper runs and admits this server, and the disk of this machine",
    graceMs: RETRIES_MS,
    quietMs: RETRIES_MS,
  },
  "admission": {
    kind: "coordinator",
    weight: "symptom",
    level: "error",
    what: "ZooKeeper refuses this server; retrying",
    todo: "start this server with a password of the cluster in KV_REDIS_PASSWORD, or copy the file " +
      "operator-password from a node's directory into its own. A server that has the secret must be running",
    graceMs: WAIT_MS,
    quietMs: WAIT_MS,
    lapseMs: RETRIES_MS,
  },
  "former-secret": {
    kind: "servers",
    weight: "note",
    level: "warn",
    what: "a former secret of the servers is still valid",
    todo: "start the server that lacks the new one, or remove it with kv admin drain",
    graceMs: RETRIES_MS,
    quietMs: RETRIES_MS,
  },
  "secret-file": {
    kind: "disks",
    weight: "note",
    level: "warn",
    what: "the secret of the servers was not saved, so the next start needs a valid password",
    todo: "check the free space of that disk. Give a master a directory that it can write, with --data",
    graceMs: RETRIES_MS,
  },
  "start": {
    kind: "servers",
    weight: "symptom",
    level: "info",
    what: "the start is waiting",
    todo: "see kv status",
    graceMs: 3 * RETRIES_MS,
    quietMs: WAIT_MS,
    logPeriodMs: 6 * RETRIES_MS,
  },
  "descriptors": {
    kind: "servers",
    weight: "degraded",
    level: "error",
    what: "the process is out of file descriptors",
    todo: "raise the limit of open files, with ulimit -n or LimitNOFILE",
    graceMs: WAIT_MS,
  },
  "program-files": {
    kind: "servers",
    weight: "degraded",
    level: "error",
    what: "a part of kv cannot be loaded, so the commands that need it fail",
    todo: "restart this server, and keep cleaners away from the directory that this names",
    graceMs: 0,
  },
  "threads": {
    kind: "servers",
    weight: "note",
    level: "error",
    what: "a thread could not be started, so large commands fail",
    todo: "check the server's limits of memory and of threads, such as ulimit -u and TasksMax",
    graceMs: 0,
    // Only the next large command shows whether it lasts.
    lapseMs: REMEMBERED_MS,
  },
  "busy-memory": {
    kind: "memory",
    weight: "note",
    level: "warn",
    what: "commands and replies fill the memory budget, so large ones wait",
    todo: "if that lasts, add memory (memoryBytesMax)",
    graceMs: 12 * RETRIES_MS,
    lapseMs: 6 * RETRIES_MS,
    logPeriodMs: 6 * RETRIES_MS,
  },
  "refused-node": {
    kind: "servers",
    weight: "note",
    level: "warn",
    what: "a node was refused, and has stopped",
    todo: "correct what this names, or stop starting that node",
    graceMs: 0,
    // A supervisor starts the node again within this time.
    lapseMs: REMEMBERED_MS,
  },
  "maxmemory-directives": {
    kind: "servers",
    weight: "note",
    level: "error",
    what: "the maxmemory directives were not applied",
    todo: "restart this server, or use CONFIG SET",
    graceMs: 0,
  },
  "revoked-password": {
    kind: "servers",
    weight: "note",
    level: "warn",
    what: "the configured password is not valid in this cluster, and opens nothing",
    todo: "set requirepass or KV_REDIS_PASSWORD to one that the cluster has, and restart this server",
    graceMs: 0,
  },
  "password": {
    kind: "servers",
    weight: "symptom",
    level: "warn",
    what: "the cluster has not been told the password of this machine",
    todo: "check that this machine reaches the active master. kv keeps trying",
    graceMs: 3 * RETRIES_MS,
    quietMs: RETRIES_MS,
  },
  "next-password": {
    kind: "servers",
    weight: "note",
    level: "warn",
    what: "the password of the next start was not added",
    todo: "remove the cause before this server restarts",
    graceMs: RETRIES_MS,
  },
  "following": {
    kind: "keys",
    weight: "degraded",
    level: "error",
    what: "following has stopped, and writes are still refused",
    todo: "remove the cause, and send REPLICAOF again. To take writes instead, send REPLICAOF NO ONE",
    graceMs: 0,
  },
} as const satisfies Record<string, TroubleType>;

export type TroubleName = keyof typeof TROUBLE_TYPES;
