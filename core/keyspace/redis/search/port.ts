/** What a command needs of the indexes that its node keeps in memory. */

import type { CursorCounts, Definition, Plan, SearchIndex } from "../../search/engine.ts";
import type { Databases, Rows } from "../../context.ts";

/**
 * A node's search index, with the keys for which it may be out of date for the running unit. It is valid only in this
 * turn.
 */
export interface IndexView {
  readonly index: SearchIndex;
  /** The keys whose documents may differ from what `index` has. The run must read those itself. */
  readonly stale: Set<string>;
  /** The share of the build that is done, or undefined if the index is built. */
  readonly indexedShare: number | undefined;
}

/** The definition of a search index, with the ID that is derived from it (`CatalogEntry.id`). */
export interface Identified {
  readonly id: string;
  readonly definition: Definition;
}

export interface IndexPort {
  readonly cursors: { countsFor(index: string): CursorCounts | undefined };
  /**
   * Returns the node's index in a single-slot cluster, or undefined if its definition has not committed. It returns a
   * promise if the index is not ready, and the command should run again when that settles.
   *
   * @param plan the query, or undefined for FT.INFO, which does not wait for a build
   */
  view(index: Identified, plan: Plan | undefined): IndexView | Promise<void> | undefined;
  /** Why the node has no memory for a new index; undefined if it has. */
  shortageFor(definition: Definition): string | undefined;
}

/**
 * Access to whole databases, and also to the node's search indexes. Only a run on the node's event loop has it; one in
 * a worker does not.
 */
export interface IndexedDatabases extends Databases {
  indexes(): IndexPort;
}

/** Returns the node's indexes, or undefined in a worker, which has none. */
export function indexesOf(rows: Rows): IndexPort | undefined {
  const databases: Databases | IndexedDatabases = rows.databases();
  return "indexes" in databases ? (databases as IndexedDatabases).indexes() : undefined;
}
