/** The sizes that follow from the memory budget of a process. README.md explains how they keep the process within it. */

const MIB = 2 ** 20;

/** The default budget, as a share of the container's or the machine's memory. */
export const DEFAULT_BUDGET_SHARE = 0.75;
/**
 * The smallest budget of a process, since the runtime does not work in less. A smaller setting limits only the index.
 */
export const BUDGET_BYTES_MIN = 144 * MIB;
/** What a busy server with few keys takes, without any large request. */
const RESTING_BYTES = 120 * MIB;
/** From this budget on, caches and buffers have their full sizes. */
const FULL_SIZE_BUDGET_BYTES = 1536 * MIB;
/** The approximate number of copies that are made of a request on its way to the log. */
const COPIES_OF_REQUEST = 6;
/**
 * The limit on one user's subscriptions, as a share of the budget within bounds. A subscription takes about five times
 * the bytes that it counts, and the upper bound keeps that within V8's heap.
 */
const SUBSCRIPTIONS = { share: 1 / 32, bytesMin: 32 * MIB, bytesMax: 256 * MIB } as const;
/** The limit on the memory of one command, as a share of the budget up to a bound. */
const COMMAND = { share: 1 / 3, bytesMax: 2 ** 31 } as const;
/** The size of V8's young generation, as scripts/permissions.sh sets it. */
const YOUNG_BYTES = 32 * MIB;

/** Anything that has a memory budget. In a simulation it is undefined, and all sizes are at their maximum. */
export type Budgeted = { readonly budgetBytes: number } | undefined;

/** The size of a cache or buffer under this budget. */
export function scaled(fullBytes: number, budgeted: Budgeted): number {
  const share = (budgeted?.budgetBytes ?? Infinity) / FULL_SIZE_BUDGET_BYTES;
  return Math.floor(fullBytes * Math.min(1, share));
}

/** The size of the largest request that fits into the budget, in whole MiB. */
export function requestBytesMax(budgeted: Budgeted): number {
  const freeBytes = (budgeted?.budgetBytes ?? Infinity) - RESTING_BYTES;
  return MIB * Math.ceil(freeBytes / COPIES_OF_REQUEST / MIB);
}

/** The most memory that one command may hold for its request, rows, messages and reply. */
export function commandBytesMax(budgeted: Budgeted): number {
  return Math.min(COMMAND.bytesMax, Math.floor(COMMAND.share * (budgeted?.budgetBytes ?? Infinity)));
}

/** Returns the limit on the bytes of one user's pub/sub subscriptions at one front end, in whole MiB. */
export function subscriptionBytesMax(budgeted: Budgeted): number {
  const { share, bytesMin, bytesMax } = SUBSCRIPTIONS;
  const bytes = MIB * Math.floor(share * (budgeted?.budgetBytes ?? Infinity) / MIB);
  return Math.max(bytesMin, Math.min(bytes, bytesMax));
}

/**
 * Returns how many bytes of a thread's young generation may fill before kv forces a collection. With a large budget,
 * that is left to V8.
 */
export function youngBytesMax(budgeted: Budgeted): number {
  const bytes = scaled(YOUNG_BYTES, budgeted);
  return bytes < YOUNG_BYTES ? bytes : Infinity;
}

/** What ZooKeeper's process takes in a cluster whose users and settings seldom change. */
export const JAVA_BYTES = 96 << 20;
