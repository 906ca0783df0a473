/** The figures that describe an index. */

/** The statistics of one slot's index, as FT.INFO reports them. */
export interface IndexStatistics {
  readonly documents: number;
  /** How often a document has been kept out by a bad field. */
  readonly failures: number;
  readonly lastError: string | undefined;
  readonly lastErrorKey: string | undefined;
  /** The number of different words and stems. */
  readonly terms: number;
  readonly bytes: number;
  /** The part of `bytes` that vectors take. */
  readonly vectorBytes: number;
  /** The share of the slot's documents that are indexed, while that is below 1. */
  readonly indexedShare?: number | undefined;
  /** The cursors at the slot's node. Only one slot of each node reports them. */
  readonly cursors?: CursorCounts | undefined;
}

/** How many cursors a node keeps for one index, and for all. */
export interface CursorCounts {
  readonly ofIndex: number;
  readonly all: number;
}

/** The documents that an index leaves out because they have failed. */
export interface LeftOut {
  readonly documents: number;
  /** Why the latest one has failed. It names a field, but no key and no value. */
  readonly cause: string;
}
