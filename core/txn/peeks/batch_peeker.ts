/** The peeks of one read batch through all its attempts: where each key is read, and what follows from a conflict. */

import { keyOfName, type RowName, spaceOfName } from "../../keyspace/rows.ts";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { TextMap, TextSet } from "../../platform/text_map.ts";
import type { KeyAccess } from "../access.ts";
import type { Batch } from "../batch.ts";
import type { Cell, Peek } from "../execution/cell.ts";
import type { ForeignRows } from "../delegation/foreign_rows.ts";
import { isValid, mayRead } from "../execution/key_checks.ts";
import { slotOfName } from "../delegation/names.ts";
import { isWhole, type SlotParts } from "../slot.ts";
import { FetchedKeys } from "./fetched_keys.ts";
import { FetchedPeek, LocalPeek, ReplicaPeek } from "./peek.ts";
import { isCurrent, type Peeker, SHORT_KEYS_MAX } from "../execution/peeker.ts";
import { PATIENCE_MS } from "./readers.ts";
import type { Mark, PeekedKey } from "../../../proto/gen/kv/v1/txn.ts";

/** After this many failed validations a batch borrows all its keys instead of peeking, so that it cannot starve. */
const ATTEMPTS = { short: 4, long: 2 };
/**
 * The most bytes of one key that a pipelined read fetches when it is carried to another slot. With more, it is cheaper
 * to run at the key's own slot.
 */
export const CARRIED_BYTES_MAX = 64 << 10;
/**
 * The most fetched bytes that the peeks of all the node's batches hold. Beyond that, keys are borrowed instead, since
 * batches share the rows of borrowed keys.
 */
const FETCHED_BYTES_MAX = 64 << 20;
/** The size at which a preload or validation request is full. Each key counts as its name plus {@link KEY_BYTES}. */
const REQUEST_BYTES = 256 << 10;
const KEY_BYTES = 48;

/** A key to preload. */
interface Wanted {
  readonly rowName: RowName;
  readonly slot: number;
  readonly isUse: boolean;
}

/** Manages the peeks (reads without grants) of one read batch, through all its attempts. The caller must close it. */
export class BatchPeeker implements Peeker {
  /** When the batch's peeks last made progress: they gave a reason for a further run, or waited for a reply. */
  activeMs = -Infinity;
  #attemptsLeft: number;
  /** When the current run began. */
  #runMs = Infinity;
  /** Whether the keys of the batch's own slot are peeked at too, so that it need not wait for their commits. */
  readonly #includesOwn: boolean;
  #borrowed: TextSet | undefined;
  /** The keys that have failed a validation. */
  #changed: TextSet | undefined;
  /** The keys of pipelined reads that were carried here, although they belong to other slots. */
  #carried: TextSet | undefined;
  /**
   * For each slot, an LSN that its owner is known to have committed. A local replica that is behind it is of no use.
   */
  #committed: Map<number, number> | undefined;
  #fetched: FetchedKeys | undefined;
  /**
   * The number of this attempt's preload requests that have no reply yet, or undefined before the preload has begun.
   */
  #preloading: number | undefined;
  /**
   * The committed position of each slot that this node owns, when the preload was sent. It is set only if the preload
   * was a single request.
   */
  #beforePreload: Map<number, Mark> | undefined;
  /** Whether the last run's misses no longer matter, because a key must now be borrowed. */
  #isRunOutdated = false;
  #isClosed = false;

  constructor(
    private readonly parts: SlotParts,
    private readonly batch: Batch,
    private readonly isLong: boolean,
  ) {
    const { units } = batch;
    const hasLost = units.some(({ age }) => age > 0 && parts.readers.isContended(age));
    this.#attemptsLeft = hasLost ? 0 : isLong ? ATTEMPTS.long : ATTEMPTS.short;
    this.#includesOwn = !isLong &&
      units.some(({ keys, connection }, i) =>
        keys.length > 1 || (i > 0 && units[i - 1]!.connection === connection)
      );
  }

  /**
   * Asks each node once for the declared keys that would otherwise be fetched, which saves a trial. Returns whether the
   * preload has finished.
   */
  preload(access: KeyAccess): boolean {
    if (this.#preloading !== undefined) return this.#preloading === 0;
    this.#preloading = 0;
    const { ownership: { owners }, config: { msn } } = this.parts;
    const isWorthPreloading = this.#includesOwn || this.isLong;
    const ownsAllSlots = owners.size === msn;
    if (this.#attemptsLeft === 0 || !isWorthPreloading || ownsAllSlots) return true;
    const wanted = new TextMap<Wanted>();
    const before = new Map<number, Mark>();
    for (const unit of this.batch.units) {
      if (!this.isLong && wanted.size + unit.keys.length > SHORT_KEYS_MAX) break;
      const isUse = unit.onlyInspects?.() !== true;
      for (const key of unit.keys) {
        const slot = slotOfName(key, this.parts.config);
        const local = owners.get(slot);
        if (local !== undefined) before.set(slot, { epoch: local.epoch, number: local.committedLsn });
        else if (
          this.#mayPreload(key, slot) && !access.holder.find(slot)?.has(key) && !wanted.get(key)?.isUse
        ) {
          wanted.set(key, { rowName: key, slot, isUse });
        }
      }
    }
    for (const part of this.#requestsOf(wanted.values())) this.#preloadPart(part);
    if (this.#preloading === 1) this.#beforePreload = before;
    return this.#preloading === 0;
  }

  /** Whether the key's row should be requested before the batch's first run. */
  #mayPreload(key: RowName, slot: number): boolean {
    const wouldBeFetched = !this.#hasReplica(slot) && !this.#borrowed?.has(key) &&
      this.#mayValidate(key, slot);
    if (!wouldBeFetched) return false;
    const bareKey = keyOfName(key);
    const mayAsk = isValid(bareKey) && mayRead(this.batch.caller, bareKey);
    return mayAsk && this.parts.readers.fetchedBytes <= FETCHED_BYTES_MAX;
  }

  #preloadPart(part: readonly Wanted[]): void {
    const { clock, owner, readers, wake } = this.parts;
    const fetched = this.#fetchedKeys;
    const sentMs = clock.monotonicMs();
    const keys = part.map(({ rowName, isUse }) => ({
      name: bytesFromBinary(rowName),
      epoch: 0,
      lsn: 0,
      isUse,
    }));
    this.#preloading!++;
    readers.preload(owner, part[0]!.slot, keys, (reply) => {
      if (fetched !== this.#fetched) return;
      for (const row of reply?.rows ?? []) {
        fetched.preloaded(part[row.index]!.rowName, part[row.index]!.slot, row, sentMs);
      }
      this.activeMs = clock.monotonicMs();
      if (--this.#preloading! === 0) wake();
    });
  }

  /**
   * Whether all these peeks were valid at the one moment at which another node read the preloaded rows. If so, they
   * need no validation.
   */
  heldAtPreload(claims: readonly Cell[]): boolean {
    const { engine } = this.parts;
    const positions = this.#beforePreload;
    return positions !== undefined && claims.every(({ peek, slot, space, key }) => {
      if (peek instanceof FetchedPeek) return peek.wasCurrent && !peek.isFetching;
      const before = positions.get(slot);
      const isSameOwner = peek!.isCurrent && before?.epoch === peek!.epoch;
      if (!isSameOwner) return false;
      return before.number === peek!.lsn || engine.changedLsn(slot, space, key) <= before.number;
    });
  }

  /** Prepares for the batch's next run. Returns this peeker, or undefined if that run must not peek. */
  next(): this | undefined {
    this.#runMs = this.parts.clock.monotonicMs();
    this.#isRunOutdated = this.#isClosed = false;
    if (this.#fetched !== undefined) this.#fetched.awaitedMs = undefined;
    return this.#attemptsLeft > 0 ? this : undefined;
  }

  peek(key: RowName, slot: number): Peek | undefined {
    const { parts } = this;
    const isOwn = slot === parts.owner.slot;
    if ((isOwn && !this.#includesOwn) || this.#borrowed?.has(key)) return undefined;
    if (!this.isLong && isCurrent(parts, key, slot, this.#runMs)) return new LocalPeek(parts, slot, true);
    if (isOwn || !this.#mayValidate(key, slot)) return undefined;
    if (parts.ownership.owners.has(slot)) return new LocalPeek(parts, slot, false);
    if (this.#hasReplica(slot)) return new ReplicaPeek(parts, slot, this.#fetched?.clocks.get(slot));
    return this.#fetchedKeys.peek(key, slot);
  }

  borrow(key: RowName): void {
    (this.#borrowed ??= new TextSet()).add(key);
    this.#isRunOutdated = true;
    this.activeMs = this.parts.clock.monotonicMs();
    this.parts.wake();
  }

  carries(keys: readonly RowName[]): boolean {
    for (const key of keys) {
      const slot = slotOfName(key, this.parts.config);
      if (
        this.#borrowed?.has(key) ||
        (!this.#mayValidate(key, slot) && !isCurrent(this.parts, key, slot, this.#runMs))
      ) {
        return false;
      }
      if (!this.#hasReplica(slot)) (this.#carried ??= new TextSet()).add(key);
    }
    return true;
  }

  poll({ rowName: key, slot, peek }: Cell, pollRows?: (rows: ForeignRows) => boolean): boolean {
    if (this.#isClosed || this.#borrowed?.has(key)) return true;
    const { clock, latency, readers } = this.parts;
    const rows = peek!.fetched;
    const fetched = this.#fetchedKeys;
    if (rows !== undefined && this.#isTooMuch(key, rows)) {
      this.borrow(key);
      return true;
    }
    if (pollRows === undefined ? fetched.pollClock(key, slot) : pollRows(rows!)) return true;
    const nowMs = this.activeMs = clock.monotonicMs();
    if (nowMs - (fetched.awaitedMs ??= nowMs) > latency.scale(PATIENCE_MS)) {
      readers.noteSilent(readers.nodeOf(slot));
      this.borrow(key);
    }
    return this.#isRunOutdated;
  }

  /** Asks the keys' owners whether these peeks are still valid. It calls `done` in a later microtask. */
  validate(claims: readonly Cell[], done: (isValid: boolean) => void): void {
    const { readers, owner } = this.parts;
    const requests = this.#requestsOf(claims);
    const changed = new TextMap<Mark | undefined>();
    let open = requests.length;
    for (const part of requests) {
      readers.validate(owner, part[0]!.slot, part.map(toPeekedKey), (reply) => {
        if (reply === undefined) { for (const { rowName } of part) changed.set(rowName, undefined); }
        else for (const { index, position } of reply.invalid) changed.set(part[index]!.rowName, position);
        if (--open > 0) return;
        if (changed.size > 0) this.#failed(changed);
        done(changed.size === 0);
      });
    }
  }

  /**
   * Notes that the unit of this age is not done, and will come again in another batch. If this batch's peeks have
   * caused a wait or a further run, the unit will then borrow its keys instead of peeking.
   */
  giveUp(age: number): void {
    if (this.#attemptsLeft === 0 || this.activeMs > -Infinity) this.parts.readers.noteContended(age);
  }

  /** Ends the current attempt, and releases the rows that it has fetched. */
  close(): void {
    this.#isClosed = true;
    this.#fetched?.close();
    this.#fetched = this.#preloading = this.#beforePreload = undefined;
  }

  /**
   * Handles a failed validation, and borrows the keys that have failed before. A key may fail once: it may have been
   * written just before the read, and a replica learns late of commits.
   */
  #failed(positions: ReadonlyMap<RowName, Mark | undefined>): void {
    const { clock, commitThrough, config, readers } = this.parts;
    const changed = this.#changed ??= new TextSet();
    this.#attemptsLeft--;
    this.activeMs = clock.monotonicMs();
    for (const [key, position] of positions) {
      if (position === undefined || changed.has(key)) this.borrow(key);
      if (position === undefined) continue;
      if (changed.has(key)) readers.noteContended(key);
      changed.add(key);
      readers.kept.drop(key);
      const slot = slotOfName(key, config);
      (this.#committed ??= new Map()).set(slot, position.number);
      commitThrough(slot, position);
    }
  }

  /** Groups the keys into requests: one for each node, or more if that would be too large. */
  #requestsOf<T extends Omit<Wanted, "isUse">>(keys: Iterable<T>): T[][] {
    const requests: T[][] = [];
    const open = new Map<string, { readonly keys: T[]; bytes: number }>();
    for (const each of keys) {
      const node = this.parts.readers.nodeOf(each.slot);
      let request = open.get(node);
      if (request === undefined || request.bytes > REQUEST_BYTES) {
        open.set(node, request = { keys: [], bytes: 0 });
        requests.push(request.keys);
      }
      request.keys.push(each);
      request.bytes += each.rowName.length + KEY_BYTES;
    }
    return requests;
  }

  get #fetchedKeys(): FetchedKeys {
    return this.#fetched ??= new FetchedKeys(this.parts, (key) => this.borrow(key));
  }

  #mayValidate(key: RowName, slot: number): boolean {
    const { ownership: { owners }, readers, owner } = this.parts;
    const local = owners.get(slot);
    if (readers.isContended(key)) return false;
    if (local !== undefined) return local.state === "serving";
    return readers.nodeOf(slot) !== "" &&
      !readers.isSilent(owner, slot);
  }

  #hasReplica(slot: number): boolean {
    const { engine, ownership: { ring } } = this.parts;
    const entry = ring?.slots[slot];
    // A former follower keeps its replica for a while.
    return engine.slot(slot).committedEpoch === entry?.epoch &&
      entry.isr.some(({ id }) => id === engine.nodeId) &&
      isWhole(engine, slot, this.#committed?.get(slot) ?? 0);
  }

  #isTooMuch(key: RowName, rows: ForeignRows): boolean {
    if (this.parts.readers.fetchedBytes > FETCHED_BYTES_MAX) return true;
    if (!this.#carried?.has(key)) return false;
    return rows.cachedBytes + (rows.inMemory(spaceOfName(key), keyOfName(key))?.unreadBytes ?? 0) >
      CARRIED_BYTES_MAX;
  }
}

function toPeekedKey({ rowName, peek }: Cell): PeekedKey {
  const isCounted = peek instanceof FetchedPeek && peek.preloaded !== undefined;
  return {
    name: bytesFromBinary(rowName),
    epoch: peek!.epoch,
    lsn: peek!.lsn,
    isUse: peek!.isUse && !isCounted,
  };
}
