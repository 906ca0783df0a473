/** Whole databases as an ordinary run sees them: the index of a single slot, its uncommitted records, and the overlay. */

import { type Databases, Refusal, type ScannedKeys } from "../../keyspace/context.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { SINGLE_SLOT } from "../../platform/limits.ts";
import { rangeOf } from "../../ring/keys.ts";
import type { Grantor } from "../delegation/grantor.ts";
import { isScanned, mayRead, refusalOfAll } from "./key_checks.ts";
import type { Overlay } from "./overlay.ts";
import type { RunMode } from "./run_mode.ts";
import type { SlotParts } from "../slot.ts";
import type { Caller } from "../../platform/ports.ts";

/** One run looks at so many keys at most. */
const VISITED_MAX = 10_000;
/** In a larger database, KEYS with a prefix has the sorted index built. */
const UNSORTED_MAX = 256;

interface Hooks {
  readonly caller: Caller;
  readonly mode: RunMode;
  spend(fuel: number): void;
}

/** There are no phantoms, since the run takes one turn. Any other unit becomes large, and locks what it scans. */
export class RunDatabases implements Databases {
  readonly slots: number;
  #visited = 0;

  constructor(
    private readonly parts: SlotParts,
    private readonly grantor: Grantor,
    private readonly run: Hooks,
    private readonly rows: { readonly overlay: Overlay; pendingLsn: number },
  ) {
    this.slots = parts.config.msn;
  }

  refusalOfAll(kind: "read" | "write"): string | undefined {
    return refusalOfAll(this.run.caller, kind);
  }

  count(db: number): number {
    const { engine, owner: { slot } } = this.parts;
    let count = engine.rowCount(slot, db);
    for (const [key, exists] of this.#uncommitted(db, "")) {
      count += Number(exists) - Number(engine.rowInfo(slot, db, key) !== undefined);
    }
    return count;
  }

  scan(db: number, prefix: string, slot: number, from: number, count: number): ScannedKeys {
    const written = this.#uncommitted(db, prefix);
    const { rows, next } = this.parts.engine.scanRows(slot, db, from, Math.min(count, VISITED_MAX + 1));
    const added = written.keys().filter((key) => isScanned(key, from, next));
    return { keys: this.#merged(rows.map(({ key }) => key), added, prefix), next, visited: rows.length };
  }

  keys(db: number, prefix: string): string[] {
    const { engine, owner: { slot } } = this.parts;
    const added = this.#uncommitted(db, prefix).keys();
    if (engine.isOrdered(slot, db)) {
      const stored = engine.keysFrom(slot, prefix, endOf(prefix), db).take(VISITED_MAX + 1);
      return this.#merged([...stored], added, prefix);
    }
    const count = engine.rowCount(slot, db);
    // If that fails, the next call tries again.
    if (prefix !== "" && count > UNSORTED_MAX) engine.order(slot, undefined, db).catch(() => {});
    if (count > VISITED_MAX) throw needsLocks();
    return this.#merged([...engine.rowKeys(slot, db)], added, prefix);
  }

  #merged(stored: readonly string[], added: Iterable<string>, prefix: string): string[] {
    if ((this.#visited += stored.length) > VISITED_MAX) throw needsLocks();
    this.run.spend(1 + stored.length / 2);
    return [...new Set([...stored, ...added])].filter((key) =>
      key.startsWith(prefix) && mayRead(this.run.caller, key)
    );
  }

  /** Whether each key exists that was written since the last commit. The reply will wait for those records. */
  #uncommitted(db: number, prefix: string): Map<string, boolean> {
    const { grantor, rows, parts: { owner } } = this;
    const written = new Map<string, boolean>();
    if (this.slots !== SINGLE_SLOT || this.run.mode === "sliced") throw needsLocks();
    const delegations = grantor.delegationsIn({ space: db, from: prefix, until: endOf(prefix) });
    if (delegations.some((delegation) => !grantor.hasEnded(delegation))) throw needsLocks();
    const note = (space: number, key: string, exists: boolean) => {
      this.run.spend(1 / 8);
      if (space === db && key.startsWith(prefix)) written.set(key, exists);
    };
    for (let record = owner.appender.pending.oldest; record !== undefined; record = record.next) {
      if (record.key !== "") note(0, record.key, record.exists);
      for (const { effect } of record.rows ?? []) note(effect.space, effect.key, effect.row !== undefined);
      rows.pendingLsn = Math.max(rows.pendingLsn, record.lsn);
    }
    for (const { space, key, row } of rows.overlay.split(owner.slot).own) note(space, key, row !== undefined);
    return written;
  }
}

function endOf(prefix: string): string {
  return readBinary(rangeOf(bytesFromBinary(prefix)).until);
}

/** A client sees it only while large units are not allowed yet. */
function needsLocks(): Refusal {
  const way = "finish the upgrade (see kv status)";
  return new Refusal(
    "too-large",
    `a script or MULTI on a whole database needs every server to run this version: ${way}`,
  );
}
