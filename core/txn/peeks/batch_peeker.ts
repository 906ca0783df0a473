/** The peeks of one read batch through all its attempts: where each key is read, and what follows from a conflict. */

import type { RowName } from "../../keyspace/rows.ts";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { PEEKS_LEVEL } from "../../ring/ring.ts";
import type { Batch } from "../batch.ts";
import type { KeyClaim, Peek } from "../claims.ts";
import type { ForeignRows } from "../foreign_rows.ts";
import { slotOfName } from "../names.ts";
import { isWhole, type SlotParts } from "../slot.ts";
import { FetchedKeys } from "./fetched_keys.ts";
import { LocalPeek, ReplicaPeek } from "./peek.ts";
import { isCurrent, type Peeker } from "./peeker.ts";
import { PATIENCE_MS } from "./readers.ts";
import type { Mark, PeekedKey } from "../../../proto/gen/kv/v1/txn.ts";

/** After so many failed validations a batch borrows all its keys, so it cannot starve. */
const ATTEMPTS = { short: 4, long: 2 };
/** A pipelined unit that would fetch more of a key is cheaper at that key's slot. */
const CARRIED_BYTES_MAX = 64 << 10;
/** With so much fetched by all batches of the node, keys are borrowed, whose rows those batches share. */
const FETCHED_BYTES_MAX = 64 << 20;
/** The size of a validation, in which a key takes its name and {@link KEY_BYTES}. */
const VALIDATION_BYTES = 256 << 10;
const KEY_BYTES = 48;

/** It must be closed. */
export class BatchPeeker implements Peeker {
  /** When it last had a reason for a further run, or waited for one. */
  activeMs = -Infinity;
  #attemptsLeft: number;
  /** Whether the keys of the batch's own slot are peeked at too, so that it need not wait for their commits. */
  readonly #includesOwn: boolean;
  #borrowed: Set<RowName> | undefined;
  /** The keys that have failed a validation. */
  #changed: Set<RowName> | undefined;
  /** The keys of pipelined units that belong at other slots. */
  #carried: Set<RowName> | undefined;
  /** By slot: its owner has committed through here, so a replica that has not is of no use. */
  #committed: Map<number, number> | undefined;
  #fetched: FetchedKeys | undefined;
  /** The misses of the last run no longer matter. */
  #isRunOutdated = false;
  #isClosed = false;

  constructor(private readonly parts: SlotParts, { units }: Batch, private readonly isLong: boolean) {
    const hasLost = units.some(({ age }) => age > 0 && parts.readers.isContended(age));
    this.#attemptsLeft = hasLost ? 0 : isLong ? ATTEMPTS.long : ATTEMPTS.short;
    this.#includesOwn = !isLong &&
      units.some(({ keys, connection }, i) =>
        keys.length > 1 || i > 0 && units[i - 1]!.connection === connection
      );
  }

  /** For the next run; undefined if that must not peek. */
  next(): this | undefined {
    this.#isRunOutdated = this.#isClosed = false;
    if (this.#fetched !== undefined) this.#fetched.awaitedMs = undefined;
    return this.#attemptsLeft > 0 ? this : undefined;
  }

  peek(key: RowName, slot: number): Peek | undefined {
    const { parts } = this, isOwn = slot === parts.owner.slot;
    if (isOwn && !this.#includesOwn || this.#borrowed?.has(key)) return undefined;
    if (!this.isLong && isCurrent(parts, key, slot)) return new LocalPeek(parts, slot, true);
    if (isOwn || !this.#mayValidate(key, slot)) return undefined;
    if (parts.ownership.owners.has(slot)) return new LocalPeek(parts, slot, false);
    if (this.#hasReplica(slot)) return new ReplicaPeek(parts, slot, this.#fetched?.clocks.get(slot));
    return this.#fetchedKeys.peek(key, slot);
  }

  borrow(key: RowName): void {
    (this.#borrowed ??= new Set()).add(key);
    this.#isRunOutdated = true;
    this.activeMs = this.parts.clock.monotonicMs();
    this.parts.wake();
  }

  carries(keys: readonly RowName[]): boolean {
    for (const key of keys) {
      const slot = slotOfName(key, this.parts.config.msn);
      if (this.#borrowed?.has(key) || !this.#mayValidate(key, slot) && !isCurrent(this.parts, key, slot)) {
        return false;
      }
      if (!this.#hasReplica(slot)) (this.#carried ??= new Set()).add(key);
    }
    return true;
  }

  poll({ key, slot, peek }: KeyClaim, pollRows: (rows: ForeignRows) => boolean): boolean {
    if (this.#isClosed || this.#borrowed?.has(key)) return true;
    const { clock, pace, readers } = this.parts, rows = peek!.fetched, fetched = this.#fetchedKeys;
    if (rows !== undefined && this.#isTooMuch(key, rows)) return this.borrow(key), true;
    if (rows === undefined ? fetched.pollClock(key, slot) : pollRows(rows)) return true;
    const nowMs = this.activeMs = clock.monotonicMs();
    if (nowMs - (fetched.awaitedMs ??= nowMs) > pace.scale(PATIENCE_MS)) {
      readers.noteSilent(readers.nodeOf(slot));
      this.borrow(key);
    }
    return this.#isRunOutdated;
  }

  /** Asks the keys' owners whether these peeks still hold. Calls back in a later microtask. */
  validate(claims: readonly KeyClaim[], done: (isValid: boolean) => void): void {
    const { readers, owner } = this.parts;
    const requests = [...Map.groupBy(claims, ({ slot }) => readers.nodeOf(slot)).values()].flatMap(inParts);
    const changed = new Map<RowName, Mark | undefined>();
    let open = requests.length;
    for (const part of requests) {
      readers.validate(owner, part[0]!.slot, part.map(toPeekedKey), (invalid) => {
        if (invalid === undefined) { for (const { key } of part) changed.set(key, undefined); }
        else for (const { index, position } of invalid) changed.set(part[index]!.key, position);
        if (--open > 0) return;
        if (changed.size > 0) this.#failed(changed);
        done(changed.size === 0);
      });
    }
  }

  /** The unit is not done, and will come in another batch. If peeks have cost it anything, it then borrows its keys. */
  giveUp(age: number): void {
    if (this.#attemptsLeft === 0 || this.activeMs > -Infinity) this.parts.readers.noteContended(age);
  }

  /** Ends the attempt. */
  close(): void {
    this.#isClosed = true;
    this.#fetched?.close();
    this.#fetched = undefined;
  }

  /** A key may fail once: it was written just before the read, and a replica learns late of commits. */
  #failed(positions: ReadonlyMap<RowName, Mark | undefined>): void {
    const { clock, commitThrough, config, readers } = this.parts, changed = this.#changed ??= new Set();
    this.#attemptsLeft--;
    this.activeMs = clock.monotonicMs();
    for (const [key, position] of positions) {
      if (position === undefined || changed.has(key)) this.borrow(key);
      if (position === undefined) continue;
      if (changed.has(key)) readers.noteContended(key);
      changed.add(key);
      const slot = slotOfName(key, config.msn);
      (this.#committed ??= new Map()).set(slot, position.number);
      commitThrough(slot, position);
    }
  }

  get #fetchedKeys(): FetchedKeys {
    return this.#fetched ??= new FetchedKeys(this.parts, (key) => this.borrow(key));
  }

  #mayValidate(key: RowName, slot: number): boolean {
    const { ownership: { owners, ring }, readers, owner } = this.parts, local = owners.get(slot);
    if (readers.isContended(key)) return false;
    if (local !== undefined) return local.state === "serving";
    return (ring?.level ?? 0) >= PEEKS_LEVEL && readers.nodeOf(slot) !== "" && !readers.isSilent(owner, slot);
  }

  #hasReplica(slot: number): boolean {
    const { engine, ownership: { ring } } = this.parts;
    return engine.slot(slot).committedEpoch === ring?.slots[slot]?.epoch &&
      isWhole(engine, slot, this.#committed?.get(slot) ?? 0);
  }

  #isTooMuch(key: RowName, rows: ForeignRows): boolean {
    if (this.parts.readers.fetchedBytes > FETCHED_BYTES_MAX) return true;
    if (!this.#carried?.has(key)) return false;
    return rows.cachedBytes + (rows.inMemory(key.charCodeAt(0), key.slice(1))?.unreadBytes ?? 0) >
      CARRIED_BYTES_MAX;
  }
}

function toPeekedKey({ key, peek }: KeyClaim): PeekedKey {
  return { name: bytesFromBinary(key), epoch: peek!.epoch, lsn: peek!.lsn, isUse: peek!.isUse };
}

function inParts(claims: readonly KeyClaim[]): KeyClaim[][] {
  const parts: KeyClaim[][] = [];
  let bytes = Infinity;
  for (const claim of claims) {
    if (bytes > VALIDATION_BYTES) {
      parts.push([]);
      bytes = 0;
    }
    parts.at(-1)!.push(claim);
    bytes += claim.key.length + KEY_BYTES;
  }
  return parts;
}
