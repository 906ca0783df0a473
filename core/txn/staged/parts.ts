/**
 * The rows of the space `Staged` for one holder number: the parts of a unit's effects, and its commit row. A unit gets the
 * number only when there are none, so a commit row covers all parts that exist.
 */

import { type Effect, RowType, Space } from "../../keyspace/rows.ts";
import { assert, known } from "../../platform/assert.ts";
import { KvError } from "../../platform/errors.ts";
import { someKeysOf } from "../delegation/refused.ts";
import { spaceCode } from "../../platform/spaces.ts";
import { bytesOf, isFileFree, type SlotParts } from "../slot.ts";
import { intentsFor } from "../execution/overflow.ts";
import { RECORD_ROWS_MAX } from "../execution/run_size.ts";
import { encodedPart } from "../worker/parts.ts";
import { partSizeOf } from "../execution/thresholds.ts";
import { type Mark, Outbox } from "../../../proto/gen/kv/v1/txn.ts";

/** The most staged rows that one record deletes. */
const DELETED_MAX = 1024;
/** The most garbage rows that a commit record deletes. Further new pages are staged like other effects. */
export const INTENTS_MAX = RECORD_ROWS_MAX / 2;
/** The most parts that are read to name some keys in a log message about refused parts. */
const NAMED_PARTS_MAX = 20;

/** A part: one staged row with some of a large unit's effects on the rows of one grantor. */
export interface Part {
  readonly key: string;
  readonly grantor: number;
  /** The log position of the record that staged the part. */
  readonly position: Mark;
}

/**
 * Returns the holder number with which a key of `Space.Staged` begins. Such a row is a part of a large unit's effects,
 * or the mark that the unit has committed.
 */
export function holderOfStaged(key: string): number {
  return parseInt(key);
}

/**
 * Returns a large unit's parts in log order, given the keys of its rows in `Space.Staged`. Returns none unless the keys
 * include the commit row, which marks the unit as committed.
 */
export function committedPartsAmong(keys: readonly string[]): Part[] {
  const isPart = (key: string) => key.includes(" ");
  if (keys.every(isPart)) return [];
  return keys.filter(isPart).map((key) => {
    const [, grantor, epoch, number] = key.split(" ").map(Number);
    return { key, grantor: grantor!, position: { epoch: epoch!, number: number! } };
  }).sort((a, b) => a.position.number - b.position.number);
}

/**
 * Reads and writes the staged rows of one holder number: a large unit's parts, and its commit row. Methods that read or
 * append throw KvError.
 */
export class Staged {
  /**
   * The number of this holder's records that have neither committed nor failed. `pendingBytes` is the size of their
   * values.
   */
  pendingRecords = 0;
  pendingBytes = 0;
  /** The error of a record of this holder that has failed to commit, since this field was last cleared. */
  failure: KvError | undefined;
  /** The size of the pages that the running unit has stored, and that need no delivery. */
  storedBytes = 0;
  /** The keys of the garbage rows that list those pages. Each is in `sparedGarbage`. */
  readonly #intents: string[] = [];

  constructor(private readonly parts: SlotParts, readonly holder: number) {}

  /** The holder numbers that have committed rows in the slot. */
  static holdersIn({ engine, owner }: SlotParts): Set<number> {
    return new Set(engine.scans.rowKeys(owner.slot, Space.Staged).map(holderOfStaged));
  }

  /**
   * Appends one part with effects on the grantor's rows.
   *
   * @param value an encoded `Outbox`
   */
  stage(grantor: number, value: Uint8Array, mayUseReserve: boolean): void {
    const { appender, epoch } = this.parts.owner;
    const effectsAt = (lsn: number) => [stagedRow(`${this.holder} ${grantor} ${epoch} ${lsn}`, value)];
    this.track(appender.appendEffects(effectsAt, mayUseReserve), value.length);
  }

  /**
   * Appends new pages of the host as they are, so that they are logged only once. No row leads to them before the
   * commit. Until then garbage rows list them, which the collector spares while the unit runs.
   */
  storePages(pages: readonly Effect[], mayUseReserve: boolean): void {
    const { owner: { appender, slot }, sparedGarbage } = this.parts;
    const intents = intentsFor(pages);
    if (this.#intents.length + intents.length > INTENTS_MAX) {
      return this.stage(slot, encodedPart(pages, slot), mayUseReserve);
    }
    const bytes = pages.reduce((sum, page) => sum + bytesOf(page), 0);
    const lsn = appender.appendEffects(() => [...pages, ...intents], mayUseReserve);
    const names = intents.map(({ key }) => key);
    this.#intents.push(...names);
    sparedGarbage.add(names);
    appender.whenCommitted(lsn, { done: () => sparedGarbage.committed(slot, names), failed: () => {} });
    this.track(lsn, bytes);
    this.storedBytes += bytes;
  }

  /** The commit row, and the deletes of the garbage rows that list the stored pages. They must share one record. */
  get commitEffects(): Effect[] {
    const deletes = this.#intents.map((key) => ({
      space: Space.Garbage,
      key,
      row: undefined,
      expired: false,
    }));
    return [stagedRow(String(this.holder), new Uint8Array(0)), ...deletes];
  }

  /** Leaves the stored pages to the collector, unless their commit has been appended. Call it when the unit ends. */
  releasePages(): void {
    this.parts.sparedGarbage.release(this.parts.owner.slot, this.#intents.splice(0));
    this.storedBytes = 0;
  }

  /** Counts a record that has just been appended as pending, until it commits or fails. */
  track(lsn: number, bytes = 0): void {
    this.pendingRecords++;
    this.pendingBytes += bytes;
    const done = () => {
      this.pendingRecords--;
      this.pendingBytes -= bytes;
      this.parts.wake();
    };
    this.parts.owner.appender.whenCommitted(lsn, {
      done,
      failed: (error) => {
        this.failure = error;
        return done();
      },
    });
  }

  committedParts(): Part[] {
    return committedPartsAmong(this.#keys());
  }

  /**
   * Reads as many of the first parts as fit into one exchange, and returns them with their weight. A full part has the
   * weight 1.
   */
  read(parts: readonly Part[]): { records: Outbox[]; weight: number } {
    const { engine, config } = this.parts;
    const { partBytes, partRows } = partSizeOf(config);
    const records: Outbox[] = [];
    let weight = 0;
    for (const { key, position } of parts) {
      if (weight >= 0.75 || !isFileFree(engine, key, "read")) break;
      const value = this.#valueOf(key);
      const { rows } = Outbox.decode(value);
      records.push({ position, rows });
      weight += Math.max(value.length / partBytes, rows.length / partRows);
      // The grantor logs an exchange as one record, and later parts must be newer than the floor.
      if (rows.some(({ name }) => name[0] === spaceCode(Space.Floors))) break;
    }
    return { records, weight };
  }

  /**
   * Reads the parts, one at a time. Throws if this owner has lost the slot meanwhile, since its successor may delete
   * them.
   */
  *readAll(parts: readonly Part[]): Generator<Outbox> {
    for (const { key, position } of parts) {
      if (this.parts.owner.state === "closed") {
        throw new KvError("unavailable", "the slot has changed its owner");
      }
      yield { position, rows: Outbox.decode(this.#valueOf(key)).rows };
    }
  }

  /**
   * Returns some keys of the parts, for a log message. It reads only the last parts, since keys come after their pages.
   */
  someKeys(parts: readonly Part[]): string[] {
    return someKeysOf(this.readAll(parts.slice(-NAMED_PARTS_MAX)));
  }

  /**
   * Deletes some of the staged rows, if the slot takes writes. Returns true if none were left. All parts must have been
   * delivered.
   */
  clear(): boolean {
    const { owner, engine } = this.parts;
    const keys = this.#keys();
    const free = keys.filter((key) => isFileFree(engine, key, "write")).slice(0, DELETED_MAX);
    if (free.length > 0 && owner.writeRefusal() === undefined) {
      this.track(owner.appender.appendEffects(() => free.map((key) => stagedRow(key, undefined)), true));
    }
    return keys.length === 0;
  }

  #valueOf(key: string): Uint8Array {
    const { engine, owner } = this.parts;
    return known(engine.readUncached(owner.slot, key, Space.Staged), "an undelivered part").value;
  }

  #keys(): string[] {
    assert(this.pendingRecords === 0, "the committed rows are all that are staged");
    const { engine, owner } = this.parts;
    return [
      ...engine.scans.rowKeys(owner.slot, Space.Staged).filter((key) => holderOfStaged(key) === this.holder),
    ];
  }
}

function stagedRow(key: string, value: Uint8Array | undefined): Effect {
  return {
    space: Space.Staged,
    key,
    row: value && { type: RowType.String, value, expiresAtMs: 0 },
    expired: false,
  };
}
