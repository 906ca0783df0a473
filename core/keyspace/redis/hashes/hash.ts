/** The hash at a key, with the TTLs of its fields. */

import { RowType } from "../../rows.ts";
import { dueThroughMs } from "../../tree/timers.ts";
import type { Steps } from "../../steps.ts";
import { Deadlines, summaryOf } from "../../tree/deadlines.ts";
import { readTyped } from "../access.ts";
import { StoredCollection } from "../collection.ts";
import type { Args } from "../../protocol/args.ts";
import type { Session } from "../command.ts";
import { MemberMap } from "../members/collection.ts";

/** The fuel spent in advance for each expired field, so that a run which cannot delete them all gives up at once. */
const FUEL_PER_EXPIRY = 25;
/** More expired fields than this are a backlog. HLEN leaves it alone, and commands that set TTLs work it off. */
const BACKLOG_MIN = 256;

/**
 * A hash whose fields may have TTLs. A command deletes the expired fields that it would show, since the clock of the
 * slot's next owner may be behind. Setting a value keeps its TTL.
 */
export class Hash extends MemberMap {
  readonly #deadlines: Deadlines;
  /**
   * The time for which the background deletion of expired fields is scheduled. It is the earliest expiry time of a
   * field, as of when the hash was last read or saved.
   */
  #timerMs: number;

  private constructor(session: Session, key: string) {
    const row = readTyped(session, key, RowType.Hash);
    super(new StoredCollection(session, key, RowType.Hash, row));
    this.#deadlines = new Deadlines(this.stored);
    this.#timerMs = (row && summaryOf(row)?.firstMs) ?? Infinity;
  }

  /**
   * Opens the hash at a key, after deleting its expired fields. It is empty if the key does not exist. Throws
   * WRONGTYPE.
   * @param named a list that includes all fields that the command touches. If it is given, other expired fields may
   * stay
   */
  static at(session: Session, key: string, named?: Args): Hash {
    const hash = new Hash(session, key);
    if (!hash.#isDue(hash.#timerMs)) return hash;
    const due = named === undefined ? hash.#due(Infinity) : hash.#dueAmong(named);
    if (due.length === 0) return hash;
    Hash.#purge(session, key, due);
    return new Hash(session, key);
  }

  /**
   * Opens a hash like {@link at}, for a command that gives the `named` fields TTLs. It first deletes as many fields of
   * a backlog, so that no writer outruns the expiry, which cannot work on a hash while a long command does.
   */
  static forTtls(session: Session, key: string, named: Args): Hash {
    const hash = Hash.at(session, key, named);
    if (!hash.#isDue(hash.#timerMs) || hash.#dueCount() <= BACKLOG_MIN) return hash;
    Hash.#purge(session, key, hash.#due(named.length));
    return new Hash(session, key);
  }

  /**
   * Returns the number of the hash's fields, for HLEN. If many have expired, they count until they are deleted in the
   * background, as in Redis. Throws WRONGTYPE.
   */
  static count(session: Session, key: string): number {
    const hash = new Hash(session, key);
    if (!hash.#isDue(hash.#timerMs)) return hash.size;
    return hash.#dueCount() > BACKLOG_MIN ? hash.size : Hash.at(session, key).size;
  }

  /**
   * Deletes up to `max` expired fields of a hash, as one step of the background expiry. Returns whether there may be
   * more.
   */
  static reap(session: Session, key: string, max: number): boolean {
    const { rows, db } = session;
    const hash = rows.head(db, key)?.type === RowType.Hash ? new Hash(session, key) : undefined;
    const due = hash === undefined ? [] : hash.#due(max);
    if (due.length > 0) Hash.#purge(session, key, due);
    // A timer outlives a key that was lost to corruption.
    else {
      rows.asExpiry(db, key, () => rows.writeTimer(db, key, hash === undefined ? Infinity : hash.#timerMs));
    }
    return due.length === max;
  }

  static #purge(session: Session, key: string, fields: Args): void {
    session.rows.asExpiry(session.db, key, () => {
      const hash = new Hash(session, key);
      for (const field of fields) hash.delete(field);
      session.notify("h", "hexpired", session.db, key, fields.length);
      hash.save();
    });
  }

  get hasTtls(): boolean {
    return this.#deadlines.size > 0;
  }

  /** Returns the field's expiry time as Unix time, or Infinity if it has no TTL. */
  expiryOf(field: string): number {
    const atMs = this.#deadlines.get(field);
    return atMs === Infinity ? atMs : atMs - this.#offsetMs();
  }

  /** Sets the expiry time of a field, which must exist. */
  expireAt(field: string, unixMs: number): void {
    this.#deadlines.set(field, unixMs + this.#offsetMs());
  }

  /** Removes the field's TTL, and returns whether it had one. */
  persist(field: string): boolean {
    return this.#deadlines.delete(field);
  }

  override delete(field: string): boolean {
    this.persist(field);
    return super.delete(field);
  }

  override deleteAll(fields: readonly string[]): Steps<number> {
    return this.hasTtls ? this.#deleteAllWithTtls(fields) : super.deleteAll(fields);
  }

  *#deleteAllWithTtls(fields: readonly string[]): Steps<number> {
    for (const field of fields) yield void this.persist(field);
    return yield* super.deleteAll(fields);
  }

  override save(...events: string[]): void {
    const { session: { rows, db }, key } = this.stored;
    const firstMs = this.#deadlines.summarize();
    super.save(...events);
    if (firstMs !== this.#timerMs) rows.writeTimer(db, key, this.#timerMs = firstMs);
  }

  #offsetMs(): number {
    const { session: { rows, db }, key } = this.stored;
    return rows.clockOffsetMs(db, key);
  }

  #isDue(atMs: number): boolean {
    const { session, key } = this.stored;
    return atMs < Infinity && atMs <= dueThroughMs(session.rows, session.db, key);
  }

  #dueCount(): number {
    const { session, key } = this.stored;
    return this.#deadlines.countDue(dueThroughMs(session.rows, session.db, key));
  }

  #dueAmong(fields: Args): string[] {
    return fields.filter((field) => this.#isDue(this.#deadlines.get(field)));
  }

  #due(max: number): string[] {
    const count = Math.min(max, this.#dueCount());
    this.stored.session.spend(FUEL_PER_EXPIRY * count);
    return this.#deadlines.earliest(count);
  }
}
