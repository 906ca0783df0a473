/** Limits that several layers check: the configuration, the ring, servers and clients. */

/** Slots of the smallest ring. */
export const MSN_MIN = 13;
/** Slots of the largest ring. Its document must still fit into one coordinator node. */
export const MSN_MAX = 1021;
/**
 * Bytes of data in one request to the coordinator, so also of the largest ring document. ZooKeeper takes requests of
 * 1 MiB (`jute.maxbuffer`), and closes the connection when a larger one comes. The rest is for paths and headers.
 */
export const COORDINATOR_BYTES_MAX = 1_000_000;
/** Levels of the largest data directory: 3 x 5 x 7 x 11 = 1155 files. */
export const LEVELS_MAX = 4;
/** Bytes of the longest key that a cluster can be set to take. */
export const KEY_BYTES_MAX = 2 ** 12;
/** Bytes of the longest value that a cluster can be set to take. */
export const VALUE_BYTES_MAX = 2 ** 21;
/** The most conditions of a native transaction, and also the most writes and the most reads. */
export const TRANSACTION_KEYS_MAX = 10_000;
/** The most bytes of the values that one request of a native transaction reads. They must fit into a message. */
export const TRANSACTION_BYTES_MAX = 3 * 2 ** 20;
/** The longest TTL: 100 years. */
export const TTL_MS_MAX = 100 * 366 * 24 * 3_600_000;
/** A shorter lease would expire between two heartbeats of a busy node. */
export const PROMISE_MS_MIN = 100;
/**
 * Results per client that a slot keeps for deduplication. When there are more, the earlier half is dropped. A client with
 * more writes in flight in one slot may not learn the earliest outcomes if the owner fails.
 */
export const RESULTS_MAX = 8192;
/** The flow-control window of a watch, in replies. The client acknowledges after half as many. */
export const UNTAKEN_MAX = 16;

/** By trial division, so for small numbers. */
export function isPrime(value: number): boolean {
  if (!Number.isSafeInteger(value) || value < 2) return false;
  for (let divisor = 2; divisor * divisor <= value; divisor++) {
    if (value % divisor === 0) return false;
  }
  return true;
}

/** The next primes below and above `value` that can be an MSN, for messages. */
export function primesNear(value: number): number[] {
  const primes = Array.from({ length: MSN_MAX - MSN_MIN + 1 }, (_, i) => MSN_MIN + i).filter(isPrime);
  const near = [primes.findLast((prime) => prime < value), primes.find((prime) => prime > value)];
  return near.filter((prime) => prime !== undefined);
}
