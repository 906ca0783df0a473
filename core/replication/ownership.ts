/** Which slots this process owns, the highest epoch that it knows of each, and the leases that it has granted. */

import { keyOfName, spaceOfName } from "../keyspace/rows.ts";
import { assert, known } from "../platform/assert.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import type { Cancel, Clock, Log, World } from "../platform/ports.ts";
import { inMicrotask } from "../platform/microtask.ts";
import { CleanStop } from "./clean_stop.ts";
import type { GrantedLeases } from "./owner_lease.ts";
import { Readers } from "./readers.ts";
import { type OwnerParts, SlotOwner } from "./slot_owner.ts";
import { SlotClocks } from "./slot_clocks.ts";
import { minInSyncOf } from "../ring/node_count.ts";
import { addressOf, type NodeRef, type Ring, sameRef, type SlotEntry } from "../ring/ring.ts";
import type { Engine, SlotView } from "../storage/engine.ts";
import { Trouble } from "../platform/troubles.ts";
import type { SalvageReport } from "../../proto/gen/kv/v1/admin.ts";
import type { Succession } from "../../proto/gen/kv/v1/cluster.ts";

interface OwnershipParts extends Omit<OwnerParts, "leases" | "clocks" | "readers">, Pick<World, "isAlone"> {
  readonly msn: number;
  readonly log: Log;
}

/**
 * Knows who owns each slot, from rings and from messages. A new owner's message often arrives before the ring that
 * names it, so both count, and the highest epoch wins.
 *
 * None of this is stored. An earlier process may have granted leases, so a process starts as if it had just granted
 * one for every slot. Owners address a follower by its incarnation, so no owner of an older ring reaches this
 * process.
 */
export class Ownership implements GrantedLeases {
  /** Replicas that an operator has forced to become the state of their slots. */
  readonly salvages: Salvages;
  readonly clocks: SlotClocks;
  readonly cleanStop: CleanStop;
  /**
   * The highest known epoch of each slot. A message of a lower epoch comes from a deposed owner. It never decreases,
   * and is at least the log's `lastEpoch`.
   */
  readonly #highest: Float64Array;
  /**
   * For each slot, the monotonic time at which the last lease that this process has granted ends. It is Infinity until
   * a ring is known.
   */
  readonly #notBeforeMs: Float64Array;
  /**
   * For each slot, the last epoch in which this process was entitled to serve, or 0 if none. It never exceeds #highest.
   */
  readonly #entitled: Float64Array;
  /** The readers of each slot that this process has owned. A table outlives the epochs in which it was filled. */
  readonly #readers = new Map<number, Readers>();
  /** The slots of which this process has had the whole log as a follower. */
  readonly #confirmed = new Set<number>();
  /** The owners of this process's slots, by slot. Each is of the highest known epoch. */
  readonly #owners = new Map<number, SlotOwner>();
  readonly #startMs: number;
  readonly #rings = new Listeners<[ring: Ring]>();
  /**
   * Registers a listener that is called for each newer ring, and when this process begins to own a slot later than the
   * ring that gave it, as after a salvage.
   */
  readonly onRing = this.#rings.add;
  readonly #ends = new Listeners<[slot: number]>();
  /** Fires when this process no longer owns a slot. */
  readonly onEnd = this.#ends.add;
  readonly #answered = new Listeners<[]>();
  /** Fires when replies to writes may be sent. Listeners must not start an operation. */
  readonly onReplied = this.#answered.add;
  #ring: Ring | undefined;
  /** How often this process has become the owner of a slot. */
  begun = 0;
  lapses = 0;
  /** The error for all writes of clients, once this process takes no more of them. Reads go on. */
  finalRefusal: KvError | undefined;

  constructor(private readonly parts: OwnershipParts) {
    const { engine, clock, log, msn } = parts;
    this.#highest = Float64Array.from({ length: msn }, (_, slot) => engine.slot(slot).lastEpoch);
    this.#notBeforeMs = new Float64Array(msn).fill(Infinity);
    this.#entitled = new Float64Array(msn);
    this.#startMs = clock.monotonicMs();
    this.clocks = new SlotClocks({ ...engine.options, clock, log, msn });
    this.cleanStop = new CleanStop(engine);
    this.salvages = new Salvages(engine, clock, log, (slots) => this.#salvaged(slots));
    engine.onDurable((slots) => {
      const owners: SlotOwner[] = [];
      for (const slot of slots) {
        const owner = this.#owners.get(slot);
        if (owner !== undefined) owners.push(owner);
      }
      this.advance(owners);
    });
    engine.onRejected((slot, fromLsn, error) => {
      this.#confirmed.delete(slot);
      this.#owners.get(slot)?.rejected(fromLsn, error);
    });
    engine.onFailure((error) => {
      for (const slot of this.#owners.keys()) this.#end(slot, `the storage has failed: ${error.message}`);
    });
    engine.onDamage((slot, { reason }) => this.#end(slot, `its replica is corrupt: ${reason}`));
  }

  /** The newest ring that was adopted. */
  get ring(): Ring | undefined {
    return this.#ring;
  }

  /** The lease duration; 0 until a ring is known, and so no lease can be granted. */
  get promiseMs(): number {
    return this.#ring?.promiseMs ?? 0;
  }

  /** The number of replicas that a write needs, by the setting and the newest ring. */
  get minInSync(): number {
    return minInSyncOf(this.#ring, this.parts.minInSync);
  }

  /** The slots that this process owns, each with its owner. */
  get owners(): ReadonlyMap<number, SlotOwner> {
    return this.#owners;
  }

  /** The slots that the ring gives to this process, ascending. */
  get owned(): number[] {
    return [...this.#ring?.slots.keys() ?? []].filter((slot) => this.#isOurs(slot));
  }

  /** Returns this process's owner of the slot. Throws `wrong-owner`, `unavailable` or `damaged` if it has none. */
  ownerAt(slot: number): SlotOwner {
    return this.#owners.get(slot) ?? this.#refuse(slot);
  }

  /** Commits what is in sync. The replies are sent first, so clients go on while the records are applied. */
  advance(owners: readonly Pick<SlotOwner, "answer" | "advance">[]): void {
    for (const owner of owners) owner.answer();
    this.#answered.emit();
    for (const owner of owners) owner.advance();
  }

  /** Throws the reason why this process does not serve the slot. */
  #refuse(slot: number): never {
    if (!this.#isOurs(slot)) {
      const fields = { slot, ringVersion: this.#ring?.version ?? 0 };
      throw new KvError("wrong-owner", `slot ${slot} is not owned by this node`, fields);
    }
    // If only a message has revealed a later owner, the client has no newer ring to ask for.
    const code = this.parts.engine.slot(slot).damage === undefined ? "unavailable" : "damaged";
    throw new KvError(code, `slot ${slot} is not served now: ${this.why(slot)}`, { slot });
  }

  /** Returns why this process does not serve the slot, or "" if it does. */
  why(slot: number): string {
    const owner = this.#owners.get(slot);
    if (owner !== undefined) return owner.why;
    if (!this.#isOurs(slot)) return "the ring does not list this process yet";
    if (this.salvages.isRunning(slot)) {
      return "its replica is being salvaged, because an operator forced this owner";
    }
    const { damage, busy } = this.parts.engine.slot(slot);
    if (damage !== undefined) return `its replica is corrupt: ${damage.reason}`;
    return busy ?? `an owner of epoch ${this.#highest[slot]} is known`;
  }

  /** Starts the slots that a newer ring gives to this process, and ends those that it takes away. */
  adopt(ring: Ring): void {
    if (ring.version <= (this.#ring?.version ?? 0)) return;
    if (this.#ring === undefined) this.#notBeforeMs.fill(this.#startMs + ring.promiseMs);
    if (this.parts.isAlone) this.#notBeforeMs.fill(0);
    this.#confirmAdded(ring);
    this.#ring = ring;
    this.clocks.isExpirySuspended = ring.following !== undefined;
    for (const [slot, entry] of ring.slots.entries()) {
      if (!this.#isOurs(slot)) this.#end(slot, "the slot has another owner now");
      else if (this.#owners.get(slot)?.epoch !== entry.epoch) this.#begin(slot, entry);
    }
    this.#rings.emit(ring);
  }

  /**
   * Notes that this node's replica has every acknowledged write, for each slot whose in-sync set it joins in this ring.
   * An owner has a follower added only when that has everything, and may send nothing afterwards.
   */
  #confirmAdded({ slots }: Ring): void {
    const { self } = this.parts;
    const before = this.#ring;
    if (before === undefined || addressOf(before, self) === undefined) return;
    for (const [slot, { owner, isr }] of slots.entries()) {
      const wasOutside = !before.slots[slot]!.isr.some(({ id }) => id === self.id);
      if (wasOutside && !sameRef(owner, self) && isr.some((ref) => sameRef(ref, self))) this.confirmed(slot);
    }
  }

  /**
   * Notes that a message or ring names an owner of the slot in this epoch. If this process owns the slot in an earlier
   * epoch, it stops serving it. Returns false if a later epoch is known already.
   */
  heard(slot: number, epoch: number): boolean {
    const before = this.#highest[slot];
    if (before === undefined || !(epoch >= 0)) {
      throw new KvError("invalid", `a message is about slot ${slot} in epoch ${epoch}, which cannot be`);
    }
    if (epoch < before) return false;
    if (epoch > before) this.#end(slot, `there is an owner of epoch ${epoch}`);
    this.#highest[slot] = epoch;
    assert(epoch >= before, "the highest epoch known of a slot never falls");
    assert(this.parts.engine.slot(slot).lastEpoch <= epoch, "no record is of a later epoch than is known");
    assert((this.#owners.get(slot)?.epoch ?? epoch) === epoch, "an owner is of the highest epoch known");
    return true;
  }

  /** Whether the ring gives this epoch to another process. A coordinator that was rolled back hands out epochs twice. */
  isRival(sender: NodeRef, slot: number, epoch: number): boolean {
    const entry = this.#ring?.slots[slot];
    return entry?.epoch === epoch && !sameRef(entry.owner, sender);
  }

  /**
   * What the master needs to know for failovers: the slots whose elections wait, and those with later epochs than the
   * ring's.
   */
  get succession(): Succession {
    const owners = [...this.#owners.values()];
    const waiting = owners.filter(({ election }) => election.waitsForCopies).map(({ slot }) => slot);
    const outrun = owners.filter(({ election }) => election.outrunBy !== undefined).map(({ slot }) => slot);
    const later = (this.#ring?.slots ?? []).flatMap(({ epoch }, slot) =>
      this.highest(slot) > epoch ? [{ slot, epoch: this.highest(slot) }] : []
    );
    const isMinInSyncAuto = this.parts.minInSync === "auto" || undefined;
    return { minInSync: this.minInSync, isMinInSyncAuto, waiting, outrun, later };
  }

  highest(slot: number): number {
    return this.#highest[slot]!;
  }

  /** Grants the owner that was just heard a lease, from now on. */
  grantLease(slot: number, nowMs: number): void {
    const untilMs = nowMs + this.promiseMs;
    this.#notBeforeMs[slot] = Math.max(this.#notBeforeMs[slot]!, untilMs);
  }

  notBeforeMs(slot: number): number {
    return this.#notBeforeMs[slot]!;
  }

  entitle(slot: number, epoch: number): void {
    assert(epoch === this.#highest[slot], "only an owner of the highest epoch known begins to serve");
    this.#entitled[slot] = epoch;
  }

  /**
   * Whether this process owned the slot in the epoch just before `epoch`, and was allowed to serve it then, because the
   * leases of all earlier owners had ended.
   */
  wasEntitledBefore(slot: number, epoch: number): boolean {
    return this.#entitled[slot] === epoch - 1 && epoch > 1;
  }

  /** The processes that may still hold a read lease of the slot, from this process or from its predecessor. */
  readersOf(slot: number, nowMs: number): NodeRef[] {
    return this.#readers.get(slot)?.at(nowMs) ?? [];
  }

  /** Notes that this node's replica has the owner's log, with every acknowledged write. */
  confirmed(slot: number): void {
    this.#confirmed.add(slot);
  }

  isConfirmed(slot: number): boolean {
    return this.#confirmed.has(slot) || this.#entitled[slot]! > 0;
  }

  release(slot: number): void {
    this.#notBeforeMs[slot] = 0;
  }

  #isOurs(slot: number): boolean {
    return sameRef(this.#ring?.slots[slot]?.owner, this.parts.self);
  }

  /** Starts to own a slot that the ring gives to this process, in the entry's epoch. */
  #begin(slot: number, { epoch, lineage = 0 }: SlotEntry): void {
    this.#end(slot, `the slot is in epoch ${epoch} now`);
    const { engine, log } = this.parts;
    const { lastEpoch, committedEpoch, damage, busy } = engine.slot(slot);
    // A later owner may have been heard of already; its ring will come.
    if (!this.heard(slot, epoch)) {
      if (lastEpoch <= epoch) return;
      const message =
        "a slot is not served: its log is of a later epoch than the ring; was the coordinator restored " +
        "from an old copy?";
      return log("error", message, { slot, logEpoch: lastEpoch, ringEpoch: epoch });
    }
    // A forced owner: whatever this replica has becomes the start of the lineage.
    if (committedEpoch < lineage || this.salvages.isRunning(slot)) {
      // It may not have followed the former owner, and then has promised nothing that covers the leases of readers.
      if (!this.parts.isAlone) this.grantLease(slot, this.parts.clock.monotonicMs());
      return void this.salvages.begin(slot, lineage);
    }
    if (damage !== undefined) return;
    assert(busy === undefined, "an in-sync replica is never replaced");
    this.begun++;
    const readers = this.#readers.get(slot) ?? new Readers();
    this.#readers.set(slot, readers);
    const parts = { ...this.parts, leases: this, clocks: this.clocks, cleanStop: this.cleanStop, readers };
    const finalRefusal = () => this.finalRefusal;
    this.#owners.set(slot, new SlotOwner({ ...parts, finalRefusal }, slot, epoch, lineage));
  }

  #end(slot: number, why: string): void {
    const owner = this.#owners.get(slot);
    if (owner === undefined) return;
    this.#owners.delete(slot);
    owner.close(why);
    this.#ends.emit(slot);
  }

  /** Starts to own the slots whose salvages have ended, or retries those that failed. */
  #salvaged(slots: readonly number[]): void {
    const ring = known(this.#ring, "the ring that gave the slots to this process");
    for (const slot of slots) {
      if (this.#isOurs(slot) && !this.#owners.has(slot)) this.#begin(slot, ring.slots[slot]!);
    }
    this.#rings.emit(ring);
  }
}

/** Why a replica cannot be used as it is; empty if it can. */
export function whyUnusable({ damage, busy }: SlotView): string {
  if (damage !== undefined) return `${damage.reason} (${damage.file}, byte ${damage.offset})`;
  return busy ?? "";
}

/** At most this many lost keys are reported by name. */
const REPORTED_MAX = 1000;
const REPORTED_BYTES_MAX = 256 << 10;
const RETRY_MS = 1000;

/**
 * Makes this node's replicas the state of their slots, after an operator has forced it to be their owner. Keeps a
 * report of each for the life of the process.
 */
class Salvages {
  readonly #reports = new Map<number, SalvageReport>();
  readonly #running = new Set<number>();
  /** The slots whose salvages have ended, and of which the listener has not been told yet. */
  readonly #ended: number[] = [];
  readonly #retries = new Set<Cancel>();
  readonly #trouble: Trouble;
  #stopped = false;

  /** The listener `ended` is called with the slots whose salvages have ended, or are due to be retried. */
  constructor(
    private readonly engine: Engine,
    private readonly clock: Clock,
    private readonly log: Log,
    private readonly ended: (slots: readonly number[]) => void,
  ) {
    this.#trouble = new Trouble({ clock, log }, "salvage");
  }

  report(slot: number): SalvageReport | undefined {
    return this.#reports.get(slot);
  }

  isRunning(slot: number): boolean {
    return this.#running.has(slot);
  }

  /** Makes this node's replica the slot's state at the start of the lineage. */
  async begin(slot: number, lineage: number): Promise<void> {
    if (this.#running.has(slot)) return;
    this.#running.add(slot);
    try {
      const before = this.engine.slot(slot);
      const { lastEpoch, lastLsn } = before;
      const unusable = whyUnusable(before);
      const { kept, lost, damaged } = await this.engine.rescue.salvage(slot, lineage);
      const keysOf = (names: readonly string[]) =>
        reported(names).map((name) => bytesFromBinary(keyOfName(name)));
      const dbsOf = (names: readonly string[]) => reported(names).map((name) => spaceOfName(name));
      const report = {
        lineage,
        lastEpoch,
        lastLsn,
        unusable,
        keysKept: kept,
        keysLost: lost.length,
        lost: keysOf(lost),
        details: {
          lostDbs: dbsOf(lost),
          keysDamaged: damaged.length,
          damaged: keysOf(damaged),
          damagedDbs: dbsOf(damaged),
        },
      };
      this.#reports.set(slot, report);
      this.#report(slot, report);
      this.#end(slot);
    } catch (error) {
      this.#trouble.report(`slot ${slot}: ${messageOf(error)}`);
      if (this.engine.failure === undefined && !this.#stopped) this.#retryLater(slot);
    }
  }

  /** Cancels the retries of failed salvages, and stops telling the listener. */
  stop(): void {
    this.#stopped = true;
    for (const cancel of this.#retries) cancel();
  }

  #report(slot: number, { lost, keysLost, details, ...report }: SalvageReport): void {
    const text = (keys: readonly Uint8Array[]) =>
      JSON.stringify(keys.map((key) => new TextDecoder().decode(key)));
    const losses = {
      ...keysLost === 0 ? {} : { keysLost, keys: text(lost) },
      ...details?.keysDamaged ? { keysDamaged: details.keysDamaged, damaged: text(details.damaged) } : {},
    };
    this.log("warn", "an operator forced this replica to become the owner", { slot, ...report, ...losses });
  }

  /**
   * Ends a slot's salvage. The listener scans every slot, so it is told once of all slots that one checkpoint has
   * finished.
   */
  #end(slot: number): void {
    this.#running.delete(slot);
    if (this.#ended.push(slot) > 1) return;
    inMicrotask(() => {
      if (!this.#stopped) this.ended(this.#ended.splice(0));
    });
  }

  #retryLater(slot: number): void {
    const cancel = this.clock.after(RETRY_MS, () => {
      this.#retries.delete(cancel);
      this.#end(slot);
    });
    this.#retries.add(cancel);
  }
}

/** The first of the names that a salvage has lost, as far as a message has room for them. */
function reported(names: readonly string[]): string[] {
  let bytes = 0;
  return names.slice(0, REPORTED_MAX).filter(({ length }) => (bytes += length) <= REPORTED_BYTES_MAX);
}
