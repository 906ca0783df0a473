/** The JSON that the console's page gets from its server. Times are Unix milliseconds by that server's clock. */

/** Bytes in base64. */
export type Base64 = string;

/** The reply to `/console/overview.json`: the cluster's health, servers, slots and recent events. */
export interface Overview {
  readonly nowMs: number;
  /** The kv version of the server that serves the page. */
  readonly version: string;
  readonly verdict: {
    readonly state: "healthy" | "degraded" | "unavailable";
    /** What is wrong, and what to do. The parts of `advice` alternate between prose and commands. */
    readonly problems: readonly { readonly what: string; readonly advice: readonly string[] }[];
    readonly notes: readonly string[];
  };
  /** Whether the servers are `kv server`, so that each row stands for a whole machine. */
  readonly isMachines: boolean;
  readonly nodes: readonly NodeRow[];
  /** The masters, or the machines that the ring does not list. */
  readonly others: readonly ServerRow[];
  /** The replicas of each slot, as indexes into `nodes`. The owner is -1 if there is none. */
  readonly slots: readonly {
    readonly owner: number;
    readonly followers: readonly number[];
    readonly isServed: boolean;
    /** The slot's range of hash slots, if it is a shard. */
    readonly hashSlots?: { readonly first: number; readonly last: number };
    /** The size of a shard. It is absent if its owner does not report it, and for other slots. */
    readonly size?: { readonly keys: number; readonly bytes: number } | undefined;
  }[];
  /** The replication factor. */
  readonly copies: number;
  /**
   * The reads and writes per second of all nodes that answer, in their last time step. `p99Ms` is the slowest node's
   * latency.
   */
  readonly totals: { readonly reads: number; readonly writes: number; readonly p99Ms: number };
  /** The cluster's recent events, newest first. */
  readonly events: readonly ClusterEvent[];
  readonly connect: readonly { readonly title: string; readonly text: string }[];
}

/** The fields of a server's row that only a machine of `kv server` has. */
export interface MachineFacts {
  /** The address of its Redis port. */
  readonly redis?: string | undefined;
  /**
   * Whether the machine has a vote in ZooKeeper. "missing" means that it has one, but is part of no majority now. The
   * field is absent if the machines do not vote.
   */
  readonly vote?: "yes" | "no" | "missing" | undefined;
  /** Whether its master is the one that runs the failovers, or ready to take that over. */
  readonly failovers?: "active" | "ready" | undefined;
}

/** One server in the overview's tables. The optional fields are absent if it does not answer. */
export interface ServerRow extends MachineFacts {
  readonly name: string;
  readonly address: string;
  readonly role: string;
  readonly state: string;
  readonly tone: "good" | "warn" | "bad" | "plain";
  readonly version?: string | undefined;
  readonly uptimeMs?: number | undefined;
}

/** A data node or standby. */
export interface NodeRow extends ServerRow {
  readonly color: number;
  readonly zone: string;
  readonly owned: number;
  /** The number of other owners' slots of which the node has an in-sync replica. */
  readonly followed: number;
  /** The number of keys in the slots that the node owns. */
  readonly keys?: number | undefined;
  readonly storedBytes?: number | undefined;
  readonly freeBytes?: number | undefined;
  /** The share of its memory budget that is in use. */
  readonly memoryShare?: number | undefined;
  /** The snapshots that it is receiving. */
  readonly transfer?: Transfer | undefined;
}

export interface Transfer {
  readonly slots: number;
  readonly bytesSent: number;
  readonly bytesLeft: number;
  readonly bytesPerSecond: number;
}

export interface ClusterEvent {
  readonly atMs: number;
  readonly kind: "failover" | "join" | "leave" | "move" | "restart" | "down" | "up";
  readonly text: string;
}

/**
 * A figure that the console charts for each node. Rates are per second. `lag` counts the records that the node lacks as
 * a follower, in its worst slot.
 */
export type Measure = "reads" | "writes" | "errors" | "p50Ms" | "p99Ms" | "lag" | "storedBytes" | "freeBytes";

/**
 * The reply to `/console/history.json?from=STEP`: each node's measures over time. Step n ends at the time n * stepMs.
 */
export interface History {
  readonly stepMs: number;
  /** The first time step in the columns. `last` is the last one, and `oldest` the oldest that the server keeps. */
  readonly first: number;
  readonly last: number;
  readonly oldest: number;
  readonly nodes: readonly {
    readonly id: string;
    readonly name: string;
    readonly color: number;
    /** Each measure's value in each time step, or null where it is unknown. */
    readonly columns: Readonly<Record<Measure, readonly (number | null)[]>>;
  }[];
}

/** The reply to `/console/keys.json?db=N&prefix=BYTES&from=BYTES`: one page of keys and directories. */
export interface KeyList {
  /** The name of the user who is logged in, or empty for the default user. */
  readonly user: string;
  /** The number of keys in each database. It is absent unless the user may read all keys. */
  readonly sizes?: readonly number[] | undefined;
  readonly entries: readonly (KeyRow | { readonly directory: Base64; readonly keys: number })[];
  readonly next?: Base64 | undefined;
  /** Why some keys are missing. */
  readonly incomplete?: string | undefined;
}

export interface KeyRow {
  readonly key: Base64;
  readonly type: string;
  /** The size of the value, if it is a string. In a list of keys, also the memory of a value of a module's type. */
  readonly bytes: number;
  /** The number of members of a collection, in a list of keys. It is absent if it could not be read. */
  readonly members?: number | undefined;
  readonly version: number;
  readonly ttlMs?: number | undefined;
}

/** A part of a value, by default its start, and the length of all of it. */
export interface Clip {
  readonly data: Base64;
  readonly bytes: number;
}

/** The reply to `/console/key.json?db=N&key=BYTES&cursor=TEXT&whole=1&offset=N&known=VERSION`: one key and its content. */
export interface KeyDetail {
  readonly slot: number;
  /** The key's type, size and version. It is absent if the key does not exist. */
  readonly found?: KeyRow | undefined;
  /**
   * The key's value or members. It is absent if the key does not exist, or still has the version that the page knows.
   */
  readonly content?: { readonly value: Clip } | Members | undefined;
}

export interface Members {
  readonly total: number;
  readonly members: readonly {
    readonly field?: Clip | undefined;
    /** The time to live of a hash's field, if it has one. */
    readonly ttlMs?: number | undefined;
    readonly index?: number | undefined;
    readonly score?: string | undefined;
    readonly value?: Clip | undefined;
    readonly id?: string | undefined;
    readonly fields?: readonly (readonly [Clip, Clip])[] | undefined;
  }[];
  readonly next?: string | undefined;
}

/**
 * The reply to `/console/diagnosis.json`: slow commands, hot keys and clients. Words and keys have one character for
 * each byte, and rates are per second.
 */
export interface Diagnosis {
  /** The user's name, if the lists have only that user's commands and connections. */
  readonly onlyOf?: string | undefined;
  readonly frontEnds: readonly { readonly address: string; readonly figures?: FrontEndFigures | undefined }[];
  /** The slow commands, slowest first. */
  readonly slow: readonly SlowRow[];
  /** The running times at the owners since they started, the costliest command first. */
  readonly running: readonly RunningRow[];
  readonly hot: readonly HotRow[];
  readonly clients: readonly ClientRow[];
}

/** How often, and for how long, a command has run. Both are estimated from samples. */
export interface RunningRow {
  readonly command: string;
  readonly runs: number;
  readonly totalMs: number;
  /** The command's part of the running time of all commands, from 0 to 1. */
  readonly share: number;
}

/** The statistics of one front end that has answered. */
export interface FrontEndFigures {
  readonly version: string;
  readonly uptimeMs: number;
  readonly memoryBytes: number;
  readonly connections: number;
  readonly commandsPerSecond: number;
  readonly hits: number;
  readonly misses: number;
  /** The reads that the front end's node has answered as a follower, and those that it has forwarded, by the reason. */
  readonly localReads: number;
  readonly forwardedReads: readonly { readonly reason: string; readonly count: number }[];
  /** The threshold of the front end's slow log. It is negative if that log is off. */
  readonly slowMs: number;
}

/** A client's connection. */
export interface Origin {
  readonly address: string;
  readonly name: string;
  readonly user: string;
  readonly frontEnd: string;
}

export interface SlowRow extends Origin {
  readonly agoMs: number;
  readonly tookMs: number;
  readonly words: readonly string[];
}

export interface HotRow {
  readonly db: number;
  readonly key: string;
  readonly reads: number;
  readonly writes: number;
}

export interface ClientRow extends Origin {
  readonly state: string;
  /** Why the client's next command has not started. It is empty if nothing keeps it from starting. */
  readonly waitsFor: string;
  readonly lastCommand: string;
  readonly commandsPerSecond: number;
  readonly ageMs: number;
  readonly unreadBytes: number;
}

/** The reply to `/console/large.json?db=N&slot=N&position=N&least=BYTES`: one step of a scan for the largest keys. */
export interface LargeKeys {
  /** The largest keys of this step. Their `bytes` is what MEMORY USAGE reports. */
  readonly keys: readonly (KeyRow & { readonly db: number })[];
  /** Where the next step begins. It is absent at the end of the scan. */
  readonly next?: { readonly db: number; readonly slot: number; readonly position: number } | undefined;
}

/**
 * The reply to `/console/indexes.json`: the search indexes. Names, keys and errors have one character for each byte.
 */
export interface IndexList {
  readonly indexes: readonly {
    readonly name: string;
    readonly on: "HASH" | "JSON";
    readonly prefixes: readonly string[];
    /** The indexed fields, each as its name and its type. */
    readonly fields: readonly string[];
    /** The number of documents. Like `failures` and `bytes`, it counts what the owners have indexed so far. */
    readonly documents: number;
    readonly failures: number;
    readonly bytes: number;
    readonly lastFailure?: { readonly key: string; readonly error: string } | undefined;
  }[];
}

/** The reply to `/console/search.json?index=BYTES&query=BYTES`: the first results, with the start of each value. */
export interface SearchResults {
  readonly total: number;
  readonly documents: readonly {
    readonly key: string;
    readonly fields: readonly (readonly [name: string, value: string])[];
  }[];
}

/** A point in time to which the archive can restore. `writes` and `deletes` are running totals. */
export interface ArchiveMoment {
  readonly cut: number;
  readonly atMs: number;
  readonly keys: number;
  readonly writes: number;
  readonly deletes: number;
  /** The counts since a cut before this one are lower bounds. */
  readonly listedAt?: number;
}

/**
 * The reply to `/console/archive.json?length=MS&end=MS&cut=N`, which is null if the server has no archive. By default
 * the timeline runs from the archive's first moment to its last.
 */
export interface ArchiveTimeline {
  readonly url: string;
  readonly nowMs: number;
  /** The first moment of the whole archive, whatever the window. `last` is its last one. */
  readonly first: ArchiveMoment;
  readonly last: ArchiveMoment;
  /** The moments to draw, oldest first. */
  readonly points: readonly ArchiveMoment[];
  readonly marks: readonly { readonly name: string; readonly moment: ArchiveMoment }[];
  readonly gaps: readonly {
    readonly before: ArchiveMoment;
    readonly after: ArchiveMoment;
    readonly isBreak: boolean;
  }[];
  /** The forward jumps of the wall clock in the archive. Each was by `stepMs`, just before the moment `after`. */
  readonly steps: readonly { readonly after: ArchiveMoment; readonly stepMs: number }[];
  readonly problems: readonly string[];
  /** The moment that the parameter `cut` names, the command that restores it, and what that needs. */
  readonly chosen?:
    | { readonly moment: ArchiveMoment; readonly command: string; readonly needs: string }
    | undefined;
}
