/**
 * Every setting of kv, described once. Checks, flags, help, `cfg.yaml` and the type of the configuration come from
 * here.
 */

import {
  isPrime,
  KEY_BYTES_MAX,
  LEVELS_MAX,
  MSN_MAX,
  MSN_MIN,
  primesNear,
  PROMISE_MS_MIN,
  VALUE_BYTES_MAX,
} from "./limits.ts";
import { addresses, choice, integer, orOff, type Setting, text } from "./setting_kinds.ts";

const SERVERS = ["master", "data", "standby", "up"];
const MASTERS = ["master", "up"];
const NODES = ["data", "standby", "up"];
const CLIENTS = [
  ...["shell", "bench", "up", "get", "put", "del", "add", "list", "count", "watch", "export", "import"],
  ...["dump", "status", "explain", "plan", "admin", "user", "backup", "restore"],
];

const KIB = 2 ** 10;
const MIB = 2 ** 20;
const GIB = 2 ** 30;
const HOUR_MS = 3_600_000;

/** A log record beyond its key and value, rounded up. */
const RECORD_OVERHEAD_BYTES = 4 * KIB;

const encryption = {
  section: "Encryption",
  commands: [...SERVERS, ...CLIENTS].filter((command) => command !== "up"),
};
const coordinator = { section: "Coordinator", commands: SERVERS };
const cluster = { section: "Cluster: fixed when the cluster is created", commands: SERVERS };
const copying = { section: "Copies", commands: NODES };
const storage = { section: "Data nodes", commands: NODES };
const client = { section: "Clients", commands: CLIENTS };

export const SETTINGS = {
  tls: orOff(text({
    ...encryption,
    about:
      "The folder with the certificates of this process, as kv cert makes them. Then everything is encrypted, also on the " +
      "way to ZooKeeper, and only those with a certificate or a token may do something.",
  }, { default: "off", pattern: /^[^\0]+$/, form: "directory" })),

  zk: addresses({
    ...coordinator,
    about: "The ZooKeeper servers. Name all of them: if one fails, kv uses another.",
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
  sessionTimeoutMs: integer({
    ...coordinator,
    about:
      "If ZooKeeper hears nothing from a process for this long, it takes the process for dead. ZooKeeper limits the " +
      "value to 2 to 20 times its tickTime.",
  }, { default: 3000, min: 500, max: 60_000, unit: "ms" }),
  callTimeoutMs: integer({
    ...coordinator,
    about: "If a call to ZooKeeper takes longer, it has failed, and kv tries another server.",
  }, { default: 1000, min: 50, max: 30_000, unit: "ms" }),
  registerLockMs: integer({
    ...coordinator,
    commands: MASTERS,
    about: "If a data node holds the lock `register` for longer, the active master breaks it.",
  }, { default: 10_000, min: 1000, max: 600_000, unit: "ms" }),

  promiseMs: integer({
    ...cluster,
    commands: MASTERS,
    about:
      "A copy promises for this long not to replace its owner. If a data node fails, its keys are unavailable for at " +
      "least this long.",
  }, { default: 600, min: PROMISE_MS_MIN, max: 60_000, unit: "ms" }),
  msn: integer({
    ...cluster,
    about: "The number of slots, and so the most data nodes. A prime.",
  }, {
    default: 137,
    min: MSN_MIN,
    max: MSN_MAX,
    rule: (msn) =>
      isPrime(msn) ? undefined : `is not a prime: the nearest are ${primesNear(msn).join(" and ")}`,
  }),
  levels: integer({
    ...cluster,
    about:
      "Levels of folders in a data folder: 1 has 3 files, 2 have 3 x 5, 3 have 3 x 5 x 7, 4 have 3 x 5 x 7 x 11.",
  }, { default: 2, min: 1, max: LEVELS_MAX }),

  copies: integer({
    ...copying,
    commands: MASTERS,
    about:
      "The number of copies of each key, on as many nodes. Different hosts go first, then standbys, then other data " +
      "nodes. The active master's value counts.",
  }, { default: 3, min: 1, max: 100 }),
  replicas: orOff(integer({
    ...copying,
    commands: MASTERS,
    about:
      "The older way to set the replication factor: the number of followers of each slot, so copies minus 1. With 0, " +
      "the factor rises above copies as far as is needed for the owner and every standby. Prefer copies.",
  }, { default: 0, min: 0, max: 100 })),
  zone: text({
    ...copying,
    about:
      "Nodes of one zone may fail together. So the copies of a key are in different zones, if there are enough. By default " +
      "each host is a zone. If all hosts of a rack may fail together, name the rack here.",
  }, {
    default: "host",
    pattern: /^[A-Za-z][A-Za-z0-9._-]{0,63}$/,
    form: "name such as rack-7: a letter, then up to 63 letters, digits, dots, dashes and underscores",
  }),
  healAfterMs: integer({
    ...copying,
    commands: MASTERS,
    about:
      "If a node does not answer for this long, its copies are made anew on other nodes. If a key has only one copy " +
      "left, that begins after 5 seconds.",
  }, { default: 60_000, min: 1000, max: 86_400_000, unit: "ms" }),
  minInSync: integer({
    ...copying,
    about: "If fewer copies than this are in sync, writes are refused. The owner's copy counts, too.",
  }, { default: 1, min: 1, max: 100 }),
  lagMsMax: integer({
    ...copying,
    about:
      "If a copy lacks a write of this age, it is no longer in sync, and writes do not wait for it. A copy that stores " +
      "nothing at all is no longer in sync after a second.",
  }, { default: 5000, min: 1000, max: 60_000, unit: "ms" }),
  waitForCopiesMs: integer({
    ...copying,
    about:
      "After a restart, a data node compares its keys with the other copies, and the most complete copy leads. If no " +
      "other copy answers, it waits this long, and then goes on alone. 0: it does not wait.",
  }, { default: 30_000, min: 0, max: HOUR_MS, unit: "ms" }),
  reads: choice({
    ...copying,
    about:
      "With `leased` a data node answers reads alone, and trusts its clocks. With `confirmed` it first asks the other " +
      "copies whether they still follow it. Choose that if a host may pause this machine.",
  }, { default: "leased", choices: ["leased", "confirmed"] }),
  transferBytesPerSecond: integer({
    ...copying,
    about: "The speed at which a node sends whole slots, to all nodes that catch up together.",
  }, { default: 64 * MIB, min: 64 * KIB, max: 1024 * GIB, unit: "bytes" }),
  compareEveryMs: integer({
    ...copying,
    about:
      "A node compares its slots with their copies, one slot each time; 0: never. A copy that differs from the others " +
      "is fetched again.",
  }, { default: 1000, min: 0, max: HOUR_MS, unit: "ms" }),

  keyBytesMax: integer({ ...storage, about: "Puts of longer keys are refused." }, {
    default: KEY_BYTES_MAX,
    min: 1,
    max: KEY_BYTES_MAX,
    unit: "bytes",
  }),
  valueBytesMax: integer({ ...storage, about: "Puts of longer values are refused." }, {
    default: MIB,
    min: 1,
    max: VALUE_BYTES_MAX,
    unit: "bytes",
  }),
  pendingBytesMax: integer({
    ...storage,
    about:
      "If this many bytes wait to be stored, here or by the copies, writes are refused. Otherwise a disk that hangs would " +
      "fill the memory.",
  }, { default: 64 * MIB, min: 64 * KIB, max: 1024 * GIB, unit: "bytes" }),
  segmentBytes: integer({
    ...storage,
    about:
      "The size of one file of the write-ahead log. Two files should hold a little more than checkpointBytes: a node " +
      "then writes the same files again and again.",
  }, { default: 34 * MIB, min: 64 * KIB, max: GIB, unit: "bytes" }),
  checkpointBytes: integer({
    ...storage,
    about:
      "A node makes a checkpoint after this much log. At its next start it reads only the log since the checkpoint.",
  }, { default: 64 * MIB, min: 64 * KIB, max: 64 * GIB, unit: "bytes" }),
  cacheBytesMax: integer({ ...storage, about: "Memory for parts of data files that were read." }, {
    default: 32 * MIB,
    min: 0,
    max: 1024 * GIB,
    unit: "bytes",
  }),
  reserveBytes: integer({
    ...storage,
    about:
      "If less than this is free on its disk, a node refuses writes and serves only reads. So there is always room for " +
      "a checkpoint.",
  }, { default: 96 * MIB, min: 0, max: 1024 * GIB, unit: "bytes" }),
  compactBytesMin: integer({
    ...storage,
    about:
      "Data files are rewritten when their garbage exceeds half of what is alive, and this much more. So they never take " +
      "much more than twice the room of the data.",
  }, { default: 32 * MIB, min: 4 * KIB, max: 64 * GIB, unit: "bytes" }),
  scrubBytesPerSecond: integer({
    ...storage,
    about:
      "A node reads its data files in the background, to find bytes that have changed on the disk. This is its speed; " +
      "0: never.",
  }, { default: MIB, min: 0, max: 1024 * GIB, unit: "bytes" }),
  clientsMax: integer({
    ...storage,
    about:
      "The number of clients whose results a slot remembers, so that a write that was sent twice takes effect once. It " +
      "remembers the latest 4096 to 8192 results of each client.",
  }, { default: 1000, min: 1, max: 1_000_000 }),

  pingPeriodMs: integer({
    ...client,
    about:
      "While operations wait for a new owner, a client checks this often whether its master still lives. If the master " +
      "does not answer, the client uses the next address.",
  }, { default: 300, min: 10, max: 60_000, unit: "ms" }),
  timeoutMs: integer({
    ...client,
    about: "The time limit of an operation, retries included.",
  }, { default: 5000, min: 100, max: HOUR_MS, unit: "ms" }),

  logLevel: choice({
    section: "Messages on standard error",
    commands: [...new Set([...SERVERS, ...CLIENTS])],
    about: "The least important messages that are written.",
  }, { default: "info", choices: ["debug", "info", "warn", "error"] }),
} as const;

export type SettingName = keyof typeof SETTINGS;

type ValueOf<S> = S extends Setting<infer T> ? T : never;

/** A value for every setting, within its bounds and all {@link RELATIONS}. */
export type Config = { readonly [N in SettingName]: ValueOf<(typeof SETTINGS)[N]> };

export const SETTING_NAMES = Object.keys(SETTINGS) as readonly SettingName[];

/** `larger` must be at least `least(config)`. `formula` says the same in words, with the settings `smaller`. */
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
    why: "so that one silent server does not cost the session",
  },
  {
    larger: "registerLockMs",
    smaller: ["sessionTimeoutMs"],
    formula: "2 x sessionTimeoutMs",
    least: (config) => 2 * config.sessionTimeoutMs,
    why: "because the lock of a dead process goes with its session",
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
    formula: `keyBytesMax + valueBytesMax + ${RECORD_OVERHEAD_BYTES}`,
    least: (config) => config.keyBytesMax + config.valueBytesMax + RECORD_OVERHEAD_BYTES,
    why: "because a record must fit into one file of the log",
  },
  {
    larger: "reserveBytes",
    smaller: ["checkpointBytes"],
    formula: "checkpointBytes",
    least: (config) => config.checkpointBytes,
    why: "because a checkpoint must find room",
  },
  {
    larger: "checkpointBytes",
    smaller: ["segmentBytes"],
    formula: "segmentBytes",
    least: (config) => config.segmentBytes,
    why: "because a checkpoint deletes whole files of the log",
  },
];

/** Settings as a user gave them, before they are checked. */
export type Given = Map<SettingName, {
  readonly raw: unknown;
  /** "--msn" or "cfg.yaml:12" */
  readonly place: string;
  /** The place of entry `index` of a list. */
  readonly placeOfEntry?: (index: number) => string;
  /** Messages must not repeat the value: the file may belong to another program. */
  readonly isPrivate?: boolean;
}>;
