/** Counts the changes that the RDB file lacks, as Redis' `dirty` does. */

import type { Server } from "../session.ts";

/** The counters at one moment. None of them falls, except `items` at CONFIG RESETSTAT. */
export interface Reading {
  /** The rows that the node has changed. */
  readonly rows: number;
  /** The keys and elements that the writes at this front end have named. */
  readonly items: number;
  /** How often the node was found to lack a slot, whose changes it cannot count. */
  readonly gaps: number;
}

/**
 * The changes since the last save. Rows show the writes of all clients, but one row may hold many changes. So the items
 * of this front end's commands count instead, if they are more.
 */
export class Changes {
  /** The counters when the data were those of the file, or undefined if they are not known to have been. */
  saved: Reading | undefined;
  #gaps = 0;

  read(server: Server): Reading {
    const rows = server.process.changedRows?.();
    if (rows === undefined) this.#gaps++;
    return { rows: rows ?? 0, items: itemsOf(server), gaps: this.#gaps };
  }

  /** Returns the number of changes, or Infinity if it is unknown. */
  count(server: Server): number {
    const { saved } = this;
    const { rows, items, gaps } = this.read(server);
    if (saved === undefined || gaps !== saved.gaps) return Infinity;
    // A write command need not change anything.
    if (rows === saved.rows) return 0;
    return Math.max(rows - saved.rows, items < saved.items ? items : items - saved.items);
  }

  /** Whether nothing at all has been written since the save began. */
  isNone(server: Server): boolean {
    return this.count(server) === 0 && itemsOf(server) === this.saved?.items;
  }
}

function itemsOf({ stats, commands }: Server): number {
  let sum = 0;
  for (const { name, items, scriptCalls } of stats.total.commands().values()) {
    if (commands.get(name)?.command.flags.includes("write")) sum += items + scriptCalls;
  }
  return sum;
}
