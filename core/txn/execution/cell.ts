/** All that a run knows of one row. */

import type { ClockReading } from "../../keyspace/context.ts";
import type { Value } from "../../keyspace/drafts.ts";
import { type RowName, rowName } from "../../keyspace/rows.ts";
import { PendingRow } from "../../replication/pending.ts";
import type { PackedKey } from "../../storage/packed_key.ts";
import type { Claim } from "../access.ts";
import type { ForeignRows, HeldRow, Need } from "../delegation/foreign_rows.ts";
import type { GrantScope } from "../delegation/names.ts";
import type { UsedKey } from "./used_keys.ts";

/**
 * All that a run knows of one row, in one object with three roles. It is the current command's claim on the key, which
 * each command renews; a page has no claim. It holds the run's write, if there is one. Once appended, it is a row of
 * the pending record, and never changes.
 */
export class Cell extends PendingRow<Value> implements Claim, UsedKey {
  /**
   * The number of the command that has last claimed the key, or 0 if none has. `writes` and `holds` describe that
   * command's claim.
   */
  claimedBy = 0;
  writes = false;
  holds = false;
  /**
   * The peek through which the run reads this key without a grant, if any. It is decided once per run, since the claims
   * of earlier units are validated at the run's end.
   */
  peek: Peek | undefined = undefined;
  isPeekDecided = false;

  /** Whether the run has written this row, so that `row` and `expired` hold its effect. */
  isWritten = false;
  /** The overlay's savepoint under which the row was last written. */
  savepoint = -1;
  /** The size of the stored row before the run's writes, if that has been read. */
  storedBytes = 0;
  /** The next cell in its bucket of the overlay. */
  next: Cell | undefined = undefined;
  sameHash: UsedKey | undefined = undefined;

  #rowName: RowName | undefined = undefined;
  #name: GrantScope | undefined = undefined;

  constructor(readonly slot: number, space: number, key: PackedKey) {
    super(space, key, undefined, false);
  }

  /** The row's space and key as one string. It is built on demand, since a single-slot cluster seldom needs it. */
  get rowName(): RowName {
    return this.#rowName ??= rowName(this.space, this.key);
  }

  get name(): GrantScope {
    return this.#name ?? this.rowName;
  }

  set name(name: GrantScope) {
    this.#name = name;
  }

  /**
   * Returns a snapshot of the current command's claim on this key. A miss keeps such a copy, since later commands of
   * the run overwrite the claim in the cell itself.
   */
  claim(writes: boolean = this.writes): Claim {
    return { rowName: this.rowName, slot: this.slot, name: this.name, writes };
  }
}

/** A read of a key's committed state, without a grant. See core/txn/peeks/README.md. */
export interface Peek {
  /** The epoch of the key's slot in which the rows were read. With `lsn` it is their position in that slot's log. */
  readonly epoch: number;
  readonly lsn: number;
  /**
   * Whether this node had the key's latest committed state when the run read it. If the run takes effect in that same
   * turn, the key's owner need not validate the peek, but only be confirmed.
   */
  readonly isCurrent: boolean;
  /** Whether the rows at the peek's log position can no longer be read. */
  readonly isLost: boolean;
  /** The rows that were fetched from another node, or undefined if this node has the slot's rows. */
  readonly fetched: ForeignRows | undefined;
  /** Whether some of the peek's rows need a fetch of their own from another node. */
  readonly isFetching: boolean;
  /** The clock of the key's slot minus Unix time. */
  readonly offsetMs: number;
  /** Whether the key's owner has yet to count this read as a use, for eviction. */
  isUse: boolean;
  /** Reads the key's row, or one of its pages. Returns undefined for a miss, as `clock` does. */
  read(claim: Cell, space: number, key: string, need: Need): HeldRow | undefined;
  clock(): ClockReading | undefined;
}
