/** Limits that several layers check: the configuration, the ring, servers and clients. */

/** The MSN of a single-slot cluster, in which all keys share one log. */
export const SINGLE_SLOT = 1;
/** The fewest slots of a ring with a prime number of slots. */
export const MSN_MIN = 13;
/** The most slots of a ring. Its document must still fit into one coordinator node. */
export const MSN_MAX = 1021;
/** The most shards of a cluster. */
export const SHARDS_MAX = 64;

/** How keys are divided among slots. The settings of a ring and the configuration both say it. */
export interface KeyLayout {
  /** The number of slots. */
  readonly msn: number;
  /**
   * The hash function of keys. With `crc16`, each slot is a shard: a range of Redis Cluster's hash slots. With
   * `fnv1a32`, a key's slot is that hash modulo `msn`. A single slot is both, and has the name that all releases know,
   * `fnv1a32`.
   */
  readonly hash: "fnv1a32" | "crc16";
}

/** The layout of a cluster with this many shards. */
export function layoutOfShards(shards: number): KeyLayout {
  return { msn: shards, hash: shards === SINGLE_SLOT ? "fnv1a32" : "crc16" };
}

/** Whether each slot is a range of hash slots, so that keys with the same `{tag}` share a slot. */
export function hasRanges({ msn, hash }: KeyLayout): boolean {
  return msn === SINGLE_SLOT || hash === "crc16";
}

/** The setting that gives this layout, such as `shards 3` or `msn 137`. */
export function layoutSetting({ msn, hash }: KeyLayout): string {
  return `${hash === "crc16" ? "shards" : "msn"} ${msn}`;
}

/**
 * Bytes of data in one request to the coordinator, so also of the largest ring document. ZooKeeper takes requests of
 * 1 MiB (`jute.maxbuffer`), and closes the connection when a larger one comes. The rest is for paths and headers.
 */
export const COORDINATOR_BYTES_MAX = 1_000_000;
/** Levels of the largest data directory: 3 x 5 x 7 x 11 = 1155 files. */
export const LEVELS_MAX = 4;
/** Bytes of the longest key that a cluster can be set to take. Records have 16 bits for the length. */
export const KEY_BYTES_MAX = 60 << 10;
/** Bytes of the ID under which a session has its row in one slot. */
export const SESSION_ID_BYTES = 16;
/**
 * Bytes of the longest usual key. It bounds the prefix of a grant and the ticket of a lock, and a log segment must have
 * room for a record with such a key.
 */
export const USUAL_KEY_BYTES_MAX = 4 << 10;
/** Bytes of the longest channel, and of the longest pattern of channels. */
export const CHANNEL_NAME_BYTES_MAX = 4 << 10;
/**
 * Code that fills a message with keys checks its size after this many. Even the longest keys then leave it far below
 * its limit.
 */
export const KEYS_PER_SIZE_CHECK = 32;
/** Bytes of the longest string that V8 has. */
export const TEXT_BYTES_MAX = 2 ** 29 - 24;
/** Bytes of the longest string that Redis commands can make. */
export const STRING_BYTES_MAX = 2 ** 29;
/** Bytes of the longest value that native calls can read, and can be set to write. */
export const VALUE_BYTES_MAX = 2 ** 21;
/** The most conditions of a native transaction, and also the most writes and the most reads. */
export const TRANSACTION_KEYS_MAX = 10_000;
/** The most bytes of the values that one request of a native transaction reads. They must fit into a message. */
export const TRANSACTION_BYTES_MAX = 3 * 2 ** 20;
/** The longest TTL: 100 years. */
export const TTL_MS_MAX = 100 * 366 * 24 * 3_600_000;
/** The longest TTL of a session: a day. Neither a flush nor eviction removes its rows, so only expiry bounds them. */
export const SESSION_TTL_MS_MAX = 24 * 3_600_000;
/** The shortest lease that can be configured. A shorter one would expire between two heartbeats of a busy node. */
export const PROMISE_MS_MIN = 100;
/**
 * Results per client that a slot keeps for deduplication. When there are more, the earlier half is dropped. A client with
 * more writes in flight in one slot may not learn the earliest outcomes if the owner fails.
 */
export const RESULTS_MAX = 8192;
/** The flow-control window of a watch, in replies. The client acknowledges after half as many. */
export const UNTAKEN_MAX = 16;

/** Whether the value is a prime. It uses trial division, so it suits only small numbers. */
export function isPrime(value: number): boolean {
  if (!Number.isSafeInteger(value) || value < 2) return false;
  for (let divisor = 2; divisor * divisor <= value; divisor++) {
    if (value % divisor === 0) return false;
  }
  return true;
}

/** Why no cluster can have this many slots, to follow the number in a message. Undefined if one can. */
export function msnProblem(msn: number): string | undefined {
  const isPrimeInRange = msn >= MSN_MIN && msn <= MSN_MAX && isPrime(msn);
  if (msn === SINGLE_SLOT || isPrimeInRange) return undefined;
  const primes = Array.from({ length: MSN_MAX - MSN_MIN + 1 }, (_, i) => MSN_MIN + i).filter(isPrime);
  const all = [SINGLE_SLOT, ...primes];
  const below = all.findLast((other) => other < msn);
  const above = all.find((other) => other > msn);
  const near = below === undefined || above === undefined ? "" : `: the nearest are ${below} and ${above}`;
  return `is neither ${SINGLE_SLOT} nor a prime from ${MSN_MIN} to ${MSN_MAX}${near}`;
}

/** Thresholds, as shares of a node's memory budget. */
export const MEMORY_SHARES = {
  /** From this share of its memory budget on, the node logs warnings. */
  low: 0.9,
  /** From this share of the memory budget on, writes that only add data are refused. */
  full: 1,
  /** From this share of the memory budget on, all writes that grow the data are refused. */
  overfull: 1.1,
  /**
   * From this share of the memory budget on, snapshots are refused, and so is the log if the node has stepped aside. It
   * is above the other thresholds, so that a full slot can regain a replica.
   */
  snapshot: 1.2,
} as const;

/**
 * Returns the factor by which a slot's limits on clients and waiting operations are multiplied. It is above 1 in a
 * cluster of few shards, where each slot has a large share of the keys.
 */
export function slotScaleOf(layout: KeyLayout): number {
  return hasRanges(layout) ? Math.ceil(16 / layout.msn) : 1;
}
