/** The read side of the storage engine: what the committed records of each slot have produced. */

import { RowType } from "../keyspace/rows.ts";
import type { KvError } from "../platform/errors.ts";
import { slotOfHashed } from "../ring/keys.ts";
import type { Entries, Entry, ReadManner } from "./entries/entries.ts";
import type { RowInfo } from "./entries/key_index.ts";
import { packedKey } from "./packed_key.ts";
import type { SlotDigest, SlotState } from "./entries/slot_state.ts";
import { typeIn } from "./log/tags.ts";
import type { EngineOptions } from "./options.ts";
import type { Recovered } from "./recovery.ts";

/**
 * Looks up and reads committed rows. It knows nothing of the log, of checkpoints or of disk space.
 *
 * Methods that take a key but no space mean the database `db`, by default 0. To all of them a flushed row is absent: see `keyspace/floors.ts`.
 */
export abstract class CommittedRows {
  protected isClosed = false;
  readonly #entries: Entries;
  readonly #slots: readonly SlotState[];

  constructor(readonly options: EngineOptions, { entries, slots }: Pick<Recovered, "entries" | "slots">) {
    this.#entries = entries;
    this.#slots = slots;
  }

  /** The error for a read of storage that is closed. */
  protected abstract unavailable(): KvError;

  /** The committed version of the key; 0 if it does not exist. */
  versionOf(slot: number, key: string, db = 0): number {
    const row = this.#rowOf(this.intact(slot), db, key);
    return row < 0 ? 0 : this.#entries.places.version(row);
  }

  /** The committed type of the key; `String` if it does not exist. It does not read the disk. */
  typeOf(slot: number, key: string, db = 0): RowType {
    const state = this.intact(slot);
    if (db === 0 && state.collections === 0) return RowType.String;
    const row = this.#rowOf(state, db, key);
    return row < 0 ? RowType.String : typeIn(this.#entries.places.tag(row));
  }

  /** Describes a committed row without reading the disk. */
  rowInfo(slot: number, space: number, key: string): RowInfo | undefined {
    const row = this.#rowOf(this.intact(slot), space, key);
    return row < 0 ? undefined : this.#entries.places.info(row);
  }

  /**
   * Returns the number of the key's row in the in-memory index, or -1 if the key is absent or a flush has hidden it.
   */
  #rowOf(state: SlotState, space: number, key: string): number {
    const row = this.#entries.rowOf(state, space, key);
    return state.isFlushed(row) ? -1 : row;
  }

  /**
   * Returns an LSN above which no committed record has changed the row. For an existing row it is the version. For an
   * absent row it may be that of a flush, of another key's delete, or of the checkpoint or snapshot that the replica
   * began with.
   */
  changedLsn(slot: number, space: number, key: string): number {
    const state = this.intact(slot);
    return state.changedLsn(space, key, packedKey(key).hash, this.#entries.rowOf(state, space, key));
  }

  /**
   * Tracks a key for WATCH, so that only its own changes raise its {@link changedLsn} at this node. That lasts while it
   * stays in a bounded table.
   */
  watch(slot: number, space: number, key: string): void {
    this.intact(slot).deletes.watch(space, key, this.changedLsn(slot, space, key));
  }

  /** The number of committed rows in the space, including expired ones. */
  rowCount(slot: number, space: number): number {
    return this.intact(slot).rowsIn(space);
  }

  /** When the key expires, by the slot clock; 0 if it has no TTL or does not exist. */
  expiresAtMsOf(slot: number, key: string, db = 0): number {
    const entries = this.#entries;
    const row = entries.places.expiries.size > 0 ? this.#rowOf(this.intact(slot), db, key) : -1;
    return row < 0 ? 0 : entries.places.expiresAtMs(row);
  }

  /** Whether any committed key has a TTL. */
  get hasExpiry(): boolean {
    return this.#entries.places.expiries.size > 0;
  }

  /** Reads the committed entry. Its value must not be modified. Throws KvError `damaged` if the record is corrupt. */
  read(slot: number, key: string, db = 0): Entry | undefined {
    return this.#read(slot, db, key, "cached");
  }

  /** Reads a committed row of any space, like {@link read}. */
  readRow(slot: number, space: number, key: string): Entry | undefined {
    return this.#read(slot, space, key, "cached");
  }

  /** Reads a committed row like {@link read}, but bypasses the cache, so that a scan does not evict hot keys. */
  readUncached(slot: number, key: string, space = 0, withNeighbors = false): Entry | undefined {
    return this.#read(slot, space, key, withNeighbors ? "with-neighbors" : "alone");
  }

  #read(
    slot: number,
    space: number,
    key: string,
    manner: ReadManner,
  ): Entry | undefined {
    if (this.isClosed) throw this.unavailable();
    const state = this.intact(slot);
    if (state.hasFloors && this.#rowOf(state, space, key) < 0) return undefined;
    return this.#entries.read(state, space, key, manner);
  }

  /**
   * Loads the key's value into the page cache, so that {@link read} will not block. Returns undefined if it is unlikely
   * to block anyway.
   */
  prefetch(key: string, db = 0): Promise<void> | undefined {
    if (!this.options.disk.isCold()) return undefined;
    const entries = this.#entries;
    const row = this.#rowOf(
      this.state(slotOfHashed(this.options.settings, key, packedKey(key).hash)),
      db,
      key,
    );
    return row < 0 || entries.isInMemory(row) ? undefined : entries.prefetch(row);
  }

  /**
   * The digest of the slot's state, for comparing replicas at the same LSN. Undefined until the log has caught up with
   * a fuzzy snapshot.
   */
  digestAt(slot: number): SlotDigest | undefined {
    const { committedLsn: lsn, fuzzyThroughLsn, digest: entries, rows: keys, sessions } = this.intact(
      slot,
    );
    if (lsn < fuzzyThroughLsn) return undefined;
    return { lsn, keys, entries, results: sessions.digest() };
  }

  protected state(slot: number): SlotState {
    const state = this.#slots[slot];
    if (state === undefined) throw new RangeError(`slot ${slot} is not within 0..${this.#slots.length - 1}`);
    return state;
  }

  /** The slot's state. Throws if the replica is corrupt or busy. */
  protected intact(slot: number): SlotState {
    const state = this.state(slot);
    state.checkUsable();
    return state;
  }
}
