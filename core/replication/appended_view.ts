/** The view that a write is decided on: a key's last appended state, committed or not. */

import type { WriteView } from "../keyspace/native/command.ts";
import { type Row, RowType } from "../keyspace/rows.ts";
import { known } from "../platform/assert.ts";
import type { Engine } from "../storage/engine.ts";
import type { PendingRecord } from "./pending.ts";
import type { SlotClocks } from "./slot_clocks.ts";

/**
 * A view of one key's last appended state. An owner reuses one view for key after key, so that a write allocates none.
 */
export class AppendedView implements WriteView {
  version = 0;
  #db = 0;
  #key = "";
  #pending: PendingRecord | undefined;
  /** The row that the key's last uncommitted record writes, if that record has several effects. */
  #row: Row | undefined;

  constructor(
    private readonly engine: Engine,
    private readonly clocks: SlotClocks,
    private readonly slot: number,
    readonly page: WriteView["page"],
  ) {}

  /**
   * Points the view at a key, and returns the view.
   *
   * @param pending the key's last uncommitted record
   * @param row what that record writes, if it has several effects
   */
  of(db: number, key: string, pending: PendingRecord | undefined, row: Row | undefined): this {
    this.#db = db;
    this.#key = key;
    this.#pending = pending;
    this.#row = row;
    if (pending === undefined) this.version = this.engine.versionOf(this.slot, key, db);
    else this.version = pending.exists || this.#row !== undefined ? pending.lsn : 0;
    return this;
  }

  get type(): RowType {
    if (this.#pending === undefined) return this.engine.typeOf(this.slot, this.#key, this.#db);
    return this.#row?.type ?? RowType.String;
  }

  get expiresAtMs(): number {
    return this.#row?.expiresAtMs ?? this.#pending?.expiresAtMs ??
      this.engine.expiresAtMsOf(this.slot, this.#key, this.#db);
  }

  value(): Uint8Array | undefined {
    const pending = this.#pending;
    if (pending === undefined) return this.engine.read(this.slot, this.#key, this.#db)?.value;
    if (!pending.exists) return this.#row?.value;
    return known(this.engine.slot(this.slot).recordFrom(pending.lsn), "an uncommitted record").value;
  }

  expiryAfter(ttlMs: number): number {
    return ttlMs === 0 ? 0 : this.clocks.expiryAfter(this.slot, ttlMs);
  }
}
