/**
 * Every setting of kv, described once. Checks, flags, help, `cfg.yaml` and the type of the configuration come from
 * here.
 */

import {
  KEY_BYTES_MAX,
  type KeyLayout,
  LEVELS_MAX,
  MSN_MAX,
  MSN_MIN,
  msnProblem,
  PROMISE_MS_MIN,
  SHARDS_MAX,
  SINGLE_SLOT,
  USUAL_KEY_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "./limits.ts";
import { addresses, choice, integer, orAuto, orNever, orOff, type Setting, text } from "./setting_kinds.ts";
import { DATABASES_MAX, LOW_DATABASES } from "./spaces.ts";
import { AUTO_WAIT_FOR_COPIES_MS } from "./timing.ts";

const SERVERS = ["master", "data", "standby", "up", "server"];
const MASTERS = ["master", "up", "server"];
const NODES = ["data", "standby", "up", "server"];
const CLIENTS = [
  "shell",
  "bench",
  "up",
  "server",
  "get",
  "put",
  "del",
  "add",
  "ttl",
  "expire",
  "txn",
  "call",
  "lock",
  "list",
  "count",
  "watch",
  "elect",
  "export",
  "compare",
  "import",
  "dump",
  "status",
  "config",
  "health",
  "explain",
  "plan",
  "admin",
  "user",
  "backup",
  "restore",
  "archive",
  "history",
  "redis",
];

/** The groups by which `cfg.yaml` says which commands read a setting. A larger group comes before its parts. */
export const COMMAND_GROUPS: ReadonlyMap<string, readonly string[]> = new Map([
  ["servers", SERVERS],
  ["masters", MASTERS],
  ["nodes", NODES],
  ["clients", CLIENTS],
]);

const KIB = 2 ** 10;
const MIB = 2 ** 20;
const GIB = 2 ** 30;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** The bytes that a log record takes beyond its key and value, rounded up. */
const RECORD_OVERHEAD_BYTES = 4 * KIB;

const encryption = {
  section: "Encryption",
  commands: [...new Set([...SERVERS, ...CLIENTS])].filter((command) => command !== "up"),
};
const coordinator = { section: "Coordinator", commands: SERVERS };
const cluster = { section: "Cluster: fixed when the cluster is created", commands: SERVERS };
const replication = { section: "Replication", commands: NODES };
const storage = { section: "Data nodes", commands: NODES };
const archive = { section: "Archive", commands: MASTERS };
const testing = { section: "Only for tests", commands: NODES };
const client = { section: "Clients", commands: CLIENTS };

export const SETTINGS = {
  tls: orOff(
    text(
      {
        ...encryption,
        about:
          "The directory with this process's certificates, as kv cert writes them. With it, all connections " +
          "use TLS, also those to ZooKeeper, and every client needs a certificate or a token.",
      },
      { default: "off", pattern: /^[^\0]+$/, form: "directory" },
    ),
  ),
  tlsTransition: choice(
    {
      ...encryption,
      commands: encryption.commands.filter((command) => command !== "redis"),
      about:
        "With `yes`, a process with tls also talks to those without it, so that a running cluster can turn " +
        "TLS on one machine at a time. kv admin require-tls ends that, except for Redis clients.",
    },
    { default: "no", choices: ["no", "yes"] },
  ),

  zk: addresses({
    ...coordinator,
    about: "The ZooKeeper servers. List all of them: if one fails, kv uses another.",
  }, {
    default: ["127.0.0.1:2181", "127.0.0.1:2281", "127.0.0.1:2381"],
    defaultPort: 2181,
  }),
  root: text(
    { ...coordinator, about: "The path of this cluster in ZooKeeper. Each cluster needs its own." },
    {
      default: "/kv",
      pattern: /^(\/(?!\.{1,2}(\/|$))[A-Za-z0-9._-]+)+$/,
      form: "path such as /kv: names of letters, digits, dots, dashes and underscores, each after a slash",
    },
  ),
  sessionTimeoutMs: integer(
    {
      ...coordinator,
      about:
        "ZooKeeper expires the session of a process that is silent for this long. It clamps the value to " +
        "2 to 20 times its tickTime.",
    },
    { default: 3000, min: 500, max: 60_000, unit: "ms" },
  ),
  callTimeoutMs: integer(
    {
      ...coordinator,
      about:
        "The timeout of one call to ZooKeeper; kv then tries another server. If it is not set, it is at " +
        "most half of sessionTimeoutMs. After a write has timed out, writes get five times as long until one is prompt.",
    },
    { default: 1000, min: 50, max: 30_000, unit: "ms" },
  ),
  registerLockMs: integer(
    {
      ...coordinator,
      commands: MASTERS,
      about:
        "The active master breaks the lock `register` if a data node holds it for longer. If it is not " +
        "set, it is at least twice sessionTimeoutMs.",
    },
    { default: 10_000, min: 1000, max: 600_000, unit: "ms" },
  ),

  promiseMs: integer(
    {
      ...cluster,
      commands: MASTERS,
      about:
        "Lease duration: a follower does not take over for this long after a heartbeat. If a data node " +
        "fails, its keys are unavailable for at least this long.",
    },
    { default: 600, min: PROMISE_MS_MIN, max: 60_000, unit: "ms" },
  ),
  shards: orOff(
    integer(
      {
        ...cluster,
        about:
          "Divides the hash slots of Redis Cluster into this many ranges, each with its own log and owner. " +
          "Keys with the same {tag} share a shard. It takes the place of msn.",
      },
      { default: SINGLE_SLOT, min: SINGLE_SLOT, max: SHARDS_MAX },
    ),
  ),
  msn: integer(
    {
      ...cluster,
      about: "The number of slots, which is also the most data nodes that the cluster can have. " +
        `${SINGLE_SLOT} makes a single-slot cluster, and a prime from ${MSN_MIN} on a labelled ring. ` +
        `The default of kv server is ${SINGLE_SLOT}.`,
    },
    { default: 137, min: SINGLE_SLOT, max: MSN_MAX, rule: msnProblem },
  ),
  levels: integer(
    {
      ...cluster,
      about:
        "Directory levels of a data directory: 1 level has 3 data files, 2 have 3 x 5, 3 have 3 x 5 x 7, " +
        "4 have 3 x 5 x 7 x 11.",
    },
    { default: 2, min: 1, max: LEVELS_MAX },
  ),

  copies: integer(
    {
      ...replication,
      commands: MASTERS,
      about:
        "The replication factor: the number of nodes that store each key, including its owner. Placement " +
        "prefers other zones, then standbys, then other data nodes. The active master's value applies. " +
        "If it is not set, it rises to minInSync.",
    },
    { default: 3, min: 1, max: 100 },
  ),
  replicas: orOff(
    integer(
      {
        ...replication,
        commands: MASTERS,
        about:
          "The older way to set the replication factor: the number of followers of each slot, so copies minus 1. With 0, " +
          "the factor rises above copies as far as is needed for the owner and every standby. Prefer copies.",
      },
      { default: 0, min: 0, max: 100 },
    ),
  ),
  zone: text({
    ...replication,
    about: "The failure domain of this node. The replicas of a key are in different zones if there are " +
      "enough. By default each host is a zone; name the rack here if its hosts may fail together.",
  }, {
    default: "host",
    pattern: /^[A-Za-z][A-Za-z0-9._-]{0,63}$/,
    form: "name such as rack-7: a letter, then up to 63 letters, digits, dots, dashes and underscores",
  }),
  healAfterMs: integer(
    {
      ...replication,
      commands: MASTERS,
      about:
        "If a node is silent for this long, its replicas are rebuilt on other nodes. For a slot with only " +
        "one replica left, that begins after 5 seconds.",
    },
    { default: 60_000, min: 1000, max: 86_400_000, unit: "ms" },
  ),
  minInSync: orAuto(
    integer(
      {
        ...replication,
        about: "Writes are refused while fewer replicas than this are in sync. The owner counts as one. " +
          "`auto` is 2 once three nodes have run at one time, unless copies is below 3, and otherwise 1. Only " +
          "kv admin drain lowers that count of nodes. With kv server --peers, `auto` is always 2.",
      },
      { default: 1, min: 1, max: 100 },
    ),
  ),
  lagMsMax: integer(
    {
      ...replication,
      about:
        "A follower that lacks a write of this age leaves the in-sync set, and writes stop waiting for " +
        "it. A follower that acknowledges nothing at all leaves after a second.",
    },
    { default: 5000, min: 1000, max: 60_000, unit: "ms" },
  ),
  stragglers: choice(
    {
      ...replication,
      commands: SERVERS,
      about: "With `step-aside`, a node whose disk, CPU or network is much slower than those of the other " +
        "replicas gives up its slots, and writes stop waiting for it. With `stay`, it stays in sync, and sets the pace. " +
        "Give all servers the same value.",
    },
    { default: "step-aside", choices: ["step-aside", "stay"] },
  ),
  waitForCopiesMs: orAuto(
    orNever(
      integer(
        {
          ...replication,
          about:
            "After a restart, a data node compares its slots with the other replicas, and the most complete " +
            "one leads. If it had not stopped in order and no other in-sync replica answers, it waits until they " +
            "have been silent for this long, and then serves without them (an unclean election). `auto` waits for " +
            "30 s, and in a slot of three or more replicas also until most of them have answered, in sync or not. " +
            "A duration lets a lone node serve, although its disk may be old. 0: it does not wait. `never`: it " +
            "waits until an in-sync replica answers. kv admin force-owner ends any wait.",
        },
        { default: AUTO_WAIT_FOR_COPIES_MS, min: 0, max: HOUR_MS, unit: "ms" },
      ),
    ),
  ),
  reads: choice(
    {
      ...replication,
      about:
        "With `confirmed`, an owner answers a read once its followers have confirmed that it still is the " +
        "owner, which takes a round trip and relies on no clock. With `leased`, it answers at once under its " +
        "lease, so a read can be stale if a hypervisor hides a pause from the machine's clocks. `followers` is " +
        "like `leased`, and the node also answers short reads of its Redis port from the replicas that it follows.",
    },
    { default: "confirmed", choices: ["confirmed", "leased", "followers"] },
  ),
  transferBytesPerSecond: integer(
    {
      ...replication,
      about: "The rate limit for snapshots that this node sends, to all followers together.",
    },
    { default: 64 * MIB, min: 64 * KIB, max: 1024 * GIB, unit: "bytes" },
  ),
  spoolBytesMax: integer(
    {
      ...replication,
      about: "The disk space for writes that a follower or a backup has yet to read. It must hold what is " +
        "written during one snapshot. It is given up when the disk is nearly full.",
    },
    { default: 32 * GIB, min: 0, max: 1024 * GIB, unit: "bytes" },
  ),
  compareEveryMs: integer(
    {
      ...replication,
      about:
        "A node compares one of its slots with the slot's replicas this often; 0: never. A replica that " +
        "differs from the others is fetched again.",
    },
    { default: 1000, min: 0, max: HOUR_MS, unit: "ms" },
  ),

  keyBytesMax: integer(
    { ...storage, about: "Puts of longer keys are refused." },
    { default: KEY_BYTES_MAX, min: 1, max: KEY_BYTES_MAX, unit: "bytes" },
  ),
  valueBytesMax: integer({
    ...storage,
    about: "Puts of longer values are refused. Redis commands store them in pages.",
  }, {
    default: MIB,
    min: 1,
    max: VALUE_BYTES_MAX,
    unit: "bytes",
  }),
  databases: integer(
    {
      ...storage,
      about:
        "The number of Redis databases. The cluster takes the highest number that any node has ever asked for. " +
        "A database without keys costs nothing.",
    },
    { default: LOW_DATABASES, min: 1, max: DATABASES_MAX },
  ),
  pendingBytesMax: integer(
    {
      ...storage,
      about:
        "Writes are refused while this many bytes wait to be stored, here or on the followers. Otherwise " +
        "a stalled disk would fill the memory.",
    },
    { default: 64 * MIB, min: 64 * KIB, max: 1024 * GIB, unit: "bytes" },
  ),
  segmentBytes: integer(
    {
      ...storage,
      about: "The size of one segment of the write-ahead log. Two segments should hold a little more than " +
        "checkpointBytes, so that the node can reuse them.",
    },
    { default: 34 * MIB, min: 64 * KIB, max: GIB, unit: "bytes" },
  ),
  checkpointBytes: integer(
    {
      ...storage,
      about:
        "A node writes a checkpoint after this much log. At its next start it replays only the log after " +
        "the checkpoint.",
    },
    { default: 64 * MIB, min: 64 * KIB, max: 64 * GIB, unit: "bytes" },
  ),
  memoryBytesMax: integer(
    {
      ...storage,
      commands: ["redis", ...NODES],
      about:
        "The memory budget of the process. When the index of keys fills it, writes that add data are refused. " +
        "A command for which it has no room waits, or is refused. 0: 75 % of the memory of the container or machine, " +
        "after 96 MiB for the ZooKeeper that --peers starts.",
    },
    { default: 0, min: 0, max: 16_384 * GIB, unit: "bytes" },
  ),
  cacheBytesMax: integer({
    ...storage,
    about:
      "Memory for the read cache of the data files. Unless it is raised, it shrinks with a memory budget " +
      "below 1.5 GiB.",
  }, {
    default: 32 * MIB,
    min: 0,
    max: 1024 * GIB,
    unit: "bytes",
  }),
  searchApproximate: choice(
    {
      ...storage,
      about:
        "With `yes`, KNN on vector fields that declare HNSW is several times faster, but may rarely miss one " +
        "of the nearest. Give all nodes the same.",
    },
    { default: "no", choices: ["no", "yes"] },
  ),
  reserveBytes: integer(
    {
      ...storage,
      about:
        "With less free disk space than this, a node refuses writes and serves only reads. So there is " +
        "always space for a checkpoint.",
    },
    { default: 96 * MIB, min: 0, max: 1024 * GIB, unit: "bytes" },
  ),
  compactBytesMin: integer(
    {
      ...storage,
      about: "Data files are compacted when their garbage exceeds half of the live data plus this much. So " +
        "they never take much more than twice the space of the data.",
    },
    { default: 32 * MIB, min: 4 * KIB, max: 64 * GIB, unit: "bytes" },
  ),
  scrubBytesPerSecond: integer(
    {
      ...storage,
      about:
        "The rate at which a node reads its data files in the background to detect corruption; 0: never.",
    },
    { default: MIB, min: 0, max: 1024 * GIB, unit: "bytes" },
  ),
  clientsMax: integer(
    {
      ...storage,
      about:
        "The number of clients whose results a slot keeps for deduplication, so that a retried write is " +
        "applied at most once. It keeps the latest 4096 to 8192 results of each client. A single slot " +
        "keeps 16 times as many clients.",
    },
    { default: 1000, min: 1, max: 1_000_000 },
  ),

  archive: orOff(
    text(
      {
        ...archive,
        about:
          "Where the active master stores every change, so that kv restore can go back to any moment: a " +
          "directory that exists, or s3://BUCKET/PREFIX. Give all masters the same, and each cluster its own.",
      },
      { default: "off", pattern: /^[^\0]+$/, form: "directory or s3://BUCKET/PREFIX" },
    ),
  ),
  archiveKey: orOff(
    text(
      {
        ...archive,
        about: "The file with the key that encrypts the archive, as openssl rand -hex 32 prints one.",
      },
      { default: "off", pattern: /^[^\0]+$/, form: "file" },
    ),
  ),
  archiveKeep: integer(
    {
      ...archive,
      about:
        "How long the archive keeps a moment, such as 7d. A shorter period applies only to later moments, " +
        "and only once the longer one has passed.",
    },
    { default: 7 * DAY_MS, min: 60_000, max: 3660 * DAY_MS, unit: "ms" },
  ),
  archiveEvery: integer(
    {
      ...archive,
      about:
        "The time between two moments of a single-slot cluster that takes writes, such as 5s. Each moment " +
        "costs requests to the store. If all machines are lost, so are the writes of up to this time.",
    },
    { default: 1000, min: 1000, max: 10_000, unit: "ms" },
  ),

  pingPeriodMs: integer(
    {
      ...client,
      about:
        "While operations wait for a new owner, a client pings its master this often, and moves to the " +
        "next address if there is no reply. If it is not set, it is at most half of timeoutMs.",
    },
    { default: 300, min: 10, max: 60_000, unit: "ms" },
  ),
  timeoutMs: integer(
    { ...client, about: "The timeout of an operation, including its retries." },
    { default: 5000, min: 100, max: HOUR_MS, unit: "ms" },
  ),

  redisOrder: choice(
    {
      section: "Redis front ends",
      commands: ["redis", ...NODES],
      about:
        "Which commands of a pipeline keep their order. With strict, all do, as in Redis. With keys, commands on " +
        "different keys run in parallel: that is faster, but others may see a later write without an earlier one.",
    },
    { default: "strict", choices: ["keys", "strict"] },
  ),
  sentinelName: text({
    section: "Redis front ends",
    commands: ["redis", ...NODES],
    about:
      "The name of the master that clients in Sentinel mode ask for, or several with spaces between them.",
  }, {
    default: "mymaster",
    pattern: /^[!-~]{1,200}( [!-~]{1,200}){0,63}$/,
    form: "word of up to 200 ASCII characters, or up to 64 of them",
  }),

  logLevel: choice(
    {
      section: "Logging to standard error",
      commands: [...new Set([...SERVERS, ...CLIENTS])],
      about: "The lowest level of log messages that is written.",
    },
    { default: "info", choices: ["debug", "info", "warn", "error"] },
  ),

  pieceBytes: integer(
    {
      ...testing,
      about:
        "Long Redis values are stored in pieces of up to this size, and what counts as long follows from it. " +
        "A low value lets short values take the paths of long ones.",
    },
    { default: 256 * KIB, min: 1, max: 256 * KIB, unit: "bytes" },
  ),
  largeRows: integer(
    {
      ...testing,
      about:
        "A Redis command that changes more keys and pages than this, or does as much work, counts as large, and is " +
        "logged in parts. A low value lets small commands take the paths of large ones.",
    },
    { default: 16_384, min: 0, max: 16_384 },
  ),
} as const;

export type SettingName = keyof typeof SETTINGS;

type ValueOf<S> = S extends Setting<infer T> ? T : never;

/** A value for every setting, within its bounds and all {@link RELATIONS}. `shards` has set `msn` and `hash`. */
export type Config = { readonly [N in SettingName]: ValueOf<(typeof SETTINGS)[N]> } & KeyLayout;

export const SETTING_NAMES = Object.keys(SETTINGS) as readonly SettingName[];

/** The environment variables that stand in for the flags of settings. Like a flag, each overrides `cfg.yaml`. */
export const SETTING_VARIABLES = { tls: "KV_TLS", tlsTransition: "KV_TLS_TRANSITION" } as const;

/**
 * The settings that must be the same on all servers that read them. Otherwise the cluster behaves differently after a
 * failover. A server whose `msn`, `shards` or `levels` differs does not start, and a different `archive` is a problem
 * of its own.
 */
export const SHARED_SETTINGS: readonly SettingName[] = [
  "copies",
  "healAfterMs",
  "minInSync",
  "lagMsMax",
  "stragglers",
  "waitForCopiesMs",
  "keyBytesMax",
  "valueBytesMax",
  "searchApproximate",
  "archiveKeep",
  "archiveEvery",
  "sentinelName",
];

/**
 * A rule between settings: `larger` must be at least `least(config)`. `formula` says the same in words, with the
 * settings `smaller`.
 */
interface Relation {
  readonly larger: SettingName;
  readonly smaller: readonly SettingName[];
  readonly formula: string;
  readonly least: (config: Config) => number;
  readonly why: string;
}

export const RELATIONS: readonly Relation[] = [
  {
    larger: "sessionTimeoutMs",
    smaller: ["callTimeoutMs"],
    formula: "2 x callTimeoutMs",
    least: (config) => 2 * config.callTimeoutMs,
    why: "so that the session survives one silent ZooKeeper server",
  },
  {
    larger: "registerLockMs",
    smaller: ["sessionTimeoutMs"],
    formula: "2 x sessionTimeoutMs",
    least: (config) => 2 * config.sessionTimeoutMs,
    why: "because the lock of a dead process is released when its session expires",
  },
  {
    larger: "timeoutMs",
    smaller: ["pingPeriodMs"],
    formula: "2 x pingPeriodMs",
    least: (config) => 2 * config.pingPeriodMs,
    why: "so that a client can find another master within one operation",
  },
  {
    larger: "segmentBytes",
    smaller: ["keyBytesMax", "valueBytesMax"],
    // A record may overrun its segment, so a longer key needs no larger one.
    formula: `min(keyBytesMax, ${USUAL_KEY_BYTES_MAX}) + valueBytesMax + ${RECORD_OVERHEAD_BYTES}`,
    least: (config) =>
      Math.min(config.keyBytesMax, USUAL_KEY_BYTES_MAX) + config.valueBytesMax + RECORD_OVERHEAD_BYTES,
    why: "because a usual record must fit into one log segment",
  },
  {
    larger: "reserveBytes",
    smaller: ["checkpointBytes"],
    formula: "checkpointBytes",
    least: (config) => config.checkpointBytes,
    why: "because a checkpoint needs the disk space",
  },
  {
    larger: "checkpointBytes",
    smaller: ["segmentBytes"],
    formula: "segmentBytes",
    least: (config) => config.segmentBytes,
    why: "because a checkpoint deletes whole log segments",
  },
];

/** Settings as a user gave them, before they are checked. */
export type Given = Map<SettingName, {
  readonly raw: unknown;
  /** Where the value was given, such as "--msn" or "cfg.yaml:12". */
  readonly place: string;
  /** The place of entry `index` of a list. */
  readonly placeOfEntry?: (index: number) => string;
  /** Whether messages must not repeat the value, because the file may belong to another program. */
  readonly isPrivate?: boolean;
}>;
