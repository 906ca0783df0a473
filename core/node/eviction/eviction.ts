/** Keeps the cluster's data within `maxmemory`: decides how much this node evicts, and when it refuses. See README.md. */

import { KvError, quietly } from "../../platform/errors.ts";
import { Pacer, SLICE_MS } from "../../platform/pacer.ts";
import type { Cancel, Log, Services, Transport } from "../../platform/ports.ts";
import {
  countsReads,
  type EvictionPolicy,
  NO_MAXMEMORY,
  POLICIES,
  raiseText,
  ranksByReads,
} from "../../ring/maxmemory.ts";
import type { Ring } from "../../ring/ring.ts";
import { type Sealing, sealOf } from "../../ring/seal.ts";
import { databases } from "../../rpc/messages.ts";
import { ROW_COST_BYTES } from "../../storage/entries/key_index.ts";
import type { Ages } from "../../txn/pins.ts";
import type { SparedGarbage } from "../../txn/staged/spared_garbage.ts";
import type { Expiry } from "../expiry.ts";
import { type BudgetParts, budgetQuotaOf } from "./budget_quota.ts";
import { GarbageMeter, NO_GARBAGE } from "./garbage_meter.ts";
import { OtherOwners } from "./other_owners.ts";
import { quotaOf } from "./quota.ts";
import { Suspension } from "./suspension.ts";
import { Evictor, type EvictorParts } from "./evictor.ts";
import { SmallDisk } from "./small_disk.ts";
import type { UsageReply } from "../../../proto/gen/kv/v1/databases.ts";

/** How often the other owners are asked for their usage while there are no writes. */
const IDLE_POLL_MS = 500;
/**
 * The shortest pause after a round that has evicted nothing. After a longer round, the pause is as long as the round.
 */
const RETRY_MS = 20;
/** The longest that a report of this node's usage waits for its expired keys to be deleted. Those who ask wait longer. */
const SWEPT_MS_MAX = 150;

const SUSPENDED = "maxmemory is suspended while keys are loaded or copied into this cluster";
const AT_MAXMEMORY = "keys are being evicted, because the data have reached maxmemory";
const AT_BUDGET =
  "keys are being evicted below maxmemory, because this node's memory budget is nearly used up; " +
  "add memory (memoryBytesMax) to keep more";
const AT_DISK = "keys are being evicted below maxmemory, because this node's disk is nearly full; " +
  "free some space or enlarge the volume to keep more";

interface EvictionParts extends EvictorParts, BudgetParts {
  readonly expiry: Pick<Expiry, "mayHaveDue" | "sweep">;
  readonly sparedGarbage: SparedGarbage;
  readonly transport: Transport;
  readonly log: Log;
}

/**
 * One node's control of eviction and of the `maxmemory` limit. Without `maxmemory` it runs no timer, and costs a commit
 * one comparison.
 */
export class Eviction {
  readonly #smallDisk: SmallDisk;
  readonly #others: OtherOwners;
  readonly #meter: GarbageMeter;
  readonly #evictor: Evictor;
  readonly #suspension: Suspension;
  #setting = NO_MAXMEMORY;
  /** The pages to which no key leads, as far as they have been measured. They do not count against `maxmemory`. */
  #garbage = NO_GARBAGE;
  /** Whether the last round of eviction took all keys that the policy allows, and still freed too little. */
  #fallsShort = false;
  /** The cached value of {@link share}, or undefined if it is outdated. */
  #share: number | undefined;
  /** The reasons for evictions that have been logged since the setting changed. */
  readonly #logged = new Set<string>();
  /**
   * The highest age (arrival number) that a unit had when the other owners were last asked for their memory usage. A
   * write up to that age may be refused without asking again.
   */
  #recountedAge = 0;
  #isRecounting = false;
  #isRunning = false;
  #cancelPoll: Cancel | undefined;

  constructor(private readonly parts: EvictionParts) {
    this.#smallDisk = new SmallDisk(parts.engine);
    this.#others = new OtherOwners(parts, parts.ownership, () => this.#wake());
    this.#meter = new GarbageMeter(parts.engine, parts.sparedGarbage);
    this.#evictor = new Evictor(parts, this.#meter);
    this.#suspension = new Suspension(parts.clock, () => this.adopt(parts.ownership.ring!));
  }

  get evictedKeys(): number {
    return this.#evictor.evictedKeys;
  }

  /** The bytes that the slots of this node count against `maxmemory`. */
  get usedBytes(): number {
    return this.#sum((slot) => this.#bytesOf(slot));
  }

  /**
   * The share of `maxmemory` that is taken by data which cannot be evicted, plus one more row. Writes are refused when
   * it reaches 1.
   */
  get share(): number {
    if (this.#setting.bytes === 0) return 0;
    this.#share ??= this.#measuredShare();
    if (this.#share >= 1) this.#others.poll(this.parts.ownership.ring!);
    return this.#share;
  }

  /**
   * Whether a write over `maxmemory` must wait until the other owners have reported their usage anew, instead of being
   * refused. A delete there may have made room. If so, this asks them.
   */
  awaitsRecount(age: number, ages: Pick<Ages, "now">): boolean {
    if (age <= this.#recountedAge || !this.#hasOthers || this.share < 1) return false;
    if (this.#isRecounting) return true;
    this.#isRecounting = true;
    const { now } = ages;
    void this.#others.refresh(this.parts.ownership.ring!).then(() => {
      this.#recountedAge = now;
      this.#isRecounting = false;
    });
    return true;
  }

  /**
   * Serves the call `Usage`.
   *
   * @param runningTimes returns the running times of the node's commands, which that call carries too
   */
  bind(services: Services, runningTimes: () => UsageReply["runningTimes"]): void {
    services.unary(databases.usage, async ({ withRunningTimes }) => {
      await this.#sweepForOthers();
      return { ...this.#usage(), runningTimes: withRunningTimes ? runningTimes() : [] };
    });
  }

  /** Deletes what has expired before the usage is reported, since other owners evict and refuse by that report. */
  async #sweepForOthers(): Promise<void> {
    const { expiry, clock } = this.parts;
    if (this.#setting.bytes === 0 || !this.#hasOthers || !expiry.mayHaveDue) return;
    await Promise.race([expiry.sweep(), clock.sleep(SWEPT_MS_MAX)]);
  }

  adopt(ring: Pick<Ring, "maxmemory" | "maxmemorySuspendedAtMs" | "following" | "loading"> & Sealing): void {
    let maxmemory = ring.maxmemory ?? NO_MAXMEMORY;
    this.parts.engine.victims.countsReads = countsReads(maxmemory.policy);
    this.parts.engine.victims.ranksByReads = ranksByReads(maxmemory.policy);
    // Later commands of the source may depend on any key, and a load raises the limit only at its end.
    if (ring.following !== undefined || ring.loading !== undefined) maxmemory = NO_MAXMEMORY;
    // A sealed cluster must stay equal to its final copy.
    if (sealOf(ring) !== undefined) maxmemory = NO_MAXMEMORY;
    this.#suspension.adopt(ring.maxmemorySuspendedAtMs);
    if (this.#suspension.isActive) {
      if (this.#setting.bytes > 0) this.parts.log("info", SUSPENDED, {});
      maxmemory = NO_MAXMEMORY;
    }
    if (maxmemory.bytes !== this.#setting.bytes || maxmemory.policy !== this.#setting.policy) {
      this.#setting = maxmemory;
      this.#fallsShort = false;
      this.#garbage = NO_GARBAGE;
      this.#others.forget();
      this.#logSetting();
      this.#smallDisk.reset();
      if (maxmemory.bytes > 0) this.#measureDisk();
      this.#cancelPoll?.();
      this.#cancelPoll = maxmemory.bytes > 0
        ? this.parts.clock.every(IDLE_POLL_MS, () => this.#poll())
        : undefined;
    }
    this.consider();
  }

  /** Checks soon whether keys must be evicted. Call it whenever an owner has committed records. */
  consider(): void {
    if (this.#setting.bytes === 0) return;
    this.#others.poll(this.parts.ownership.ring!);
    this.#wake();
  }

  stop(): void {
    this.adopt({});
  }

  /** Measures the disk again, and reconsiders eviction. Other programs may have filled the disk, or freed it. */
  #poll(): void {
    this.#measureDisk();
    this.consider();
  }

  #measureDisk(): void {
    const { engine, ownership } = this.parts;
    engine.diskBudget.measure();
    this.#smallDisk.check(ownership.ring!, this.#setting.bytes, this.#policy !== undefined);
  }

  #wake(): void {
    this.#share = undefined;
    if (this.#isRunning) return;
    this.#isRunning = true;
    // The owner may be in the middle of a commit.
    this.parts.clock.afterTurn(() => void this.#run());
  }

  async #run(): Promise<void> {
    const pacer = new Pacer(this.parts.clock, SLICE_MS);
    try {
      while (this.#setting.bytes > 0 && await this.#step()) {
        this.#share = undefined;
        // A commit need not wait for the network, so the rounds alone would not let other clients in.
        await new Promise<void>((resolve) => pacer.afterTurn(resolve));
      }
    } catch (error) {
      // The storage reports its own failures, and the next commit or poll tries again.
      if (!(error instanceof KvError)) throw error;
    } finally {
      this.#share = undefined;
      this.#isRunning = false;
    }
  }

  /**
   * Evicts one set of keys if the node is over its limit, after measuring the space that deleted collections are about
   * to free. Returns whether it should be called again.
   */
  async #step(): Promise<boolean> {
    const { engine, clock } = this.parts;
    if (!this.#measureGarbage()) {
      await clock.nextSlice();
      return true;
    }
    const excess = await this.#confirmedExcess();
    const policy = this.#policy;
    if (excess <= 0 || policy === undefined) return this.#fallsShort = false;
    const keys = Math.ceil(
      this.#sum((slot) => engine.slot(slot).keys) * excess / Math.max(excess, this.#storedBytes),
    );
    const reason = this.#reason;
    const { evictedKeys } = this;
    const startMs = clock.monotonicMs();
    this.#fallsShort = await this.#evictor.round(policy, excess, keys, this.#eligibleKeys);
    if (this.evictedKeys > evictedKeys) this.#logEviction(reason);
    else await clock.sleep(Math.max(RETRY_MS, clock.monotonicMs() - startMs));
    return true;
  }

  /**
   * Computes the share of `maxmemory` that data which cannot be evicted takes. Instead of 1 or more, it returns 0 while
   * the pages of deleted collections are still being measured: their delete may have made room, so no write may be
   * refused yet.
   */
  #measuredShare(): number {
    const shareNow = () => (ROW_COST_BYTES + this.#exhaustedBytes) / this.#setting.bytes;
    const share = shareNow();
    if (share < 1) return share;
    return quietly(() => this.#measureGarbage()) === false ? 0 : shareNow();
  }

  /**
   * Continues to measure the pages of deleted collections in the owned slots, which are about to be freed. Returns
   * false if that needs another turn.
   */
  #measureGarbage(): boolean {
    const excess = this.#storedBytes + ROW_COST_BYTES + 1 - this.#quotaBeside(0);
    const garbage = this.#meter.survey(this.parts.ownership.owners.keys(), excess);
    if (garbage === undefined) return false;
    this.#garbage = garbage;
    return true;
  }

  /**
   * Returns how many bytes this node must evict now. It first asks the other slot owners for their usage, since deletes
   * there may have made room under `maxmemory`, and deletes what has expired.
   */
  async #confirmedExcess(): Promise<number> {
    const { ownership } = this.parts;
    const { usedBytes } = this;
    if (usedBytes <= this.#quota || this.#eligibleKeys === 0) return 0;
    if (this.#hasOthers) await this.#others.refresh(ownership.ring!);
    await this.#sweep();
    while (!this.#measureGarbage()) await this.parts.clock.nextSlice();
    // Writes that have come since may have found room that the others have not reported yet.
    return this.#setting.bytes === 0 ? 0 : Math.min(usedBytes, this.usedBytes) - this.#quota;
  }

  /** Deletes what has expired. More expires meanwhile, so it goes on while another such sweep may make enough room. */
  async #sweep(): Promise<void> {
    const { expiry } = this.parts;
    while (expiry.mayHaveDue) {
      const before = this.usedBytes;
      await expiry.sweep();
      const excess = this.usedBytes - this.#quota;
      if (excess <= 0 || excess > before - this.usedBytes) return;
    }
  }

  get #hasOthers(): boolean {
    const { owners, ring } = this.parts.ownership;
    return owners.size < ring!.slots.length;
  }

  /** The bytes that this node may keep in the slots that it owns. */
  get #quota(): number {
    return this.#quotaBeside(this.#garbage.sparedBytes);
  }

  /** The new pages of running large units are no data yet, but they take memory and disk space already. */
  #quotaBeside(sparedBytes: number): number {
    const roomBytes = Math.min(this.#budgetQuota, this.#diskQuota) - sparedBytes;
    return Math.max(0, Math.min(this.#maxmemoryQuota, roomBytes));
  }

  /** The log message that says which limit makes the node evict: its disk, its memory budget, or `maxmemory`. */
  get #reason(): string {
    if (this.#diskQuota < Math.min(this.#budgetQuota, this.#maxmemoryQuota)) return AT_DISK;
    return this.#budgetQuota < this.#maxmemoryQuota ? AT_BUDGET : AT_MAXMEMORY;
  }

  get #maxmemoryQuota(): number {
    return quotaOf(this.#setting.bytes, this.parts.ownership.owners.size, this.#others.usage);
  }

  get #budgetQuota(): number {
    return budgetQuotaOf(this.parts, this.#storedBytes);
  }

  /**
   * The bytes that the disk allows for the owned slots: their part of what it can hold. The followed slots are left to
   * their owners. There is no limit if even an empty store would leave the disk full.
   */
  get #diskQuota(): number {
    const { engine } = this.parts;
    const { liveBytesMax } = engine.diskBudget;
    if (liveBytesMax === 0 || liveBytesMax === Infinity) return Infinity;
    let allBytes = 0;
    for (let slot = 0; slot < engine.options.settings.msn; slot++) allBytes += engine.slot(slot).usedBytes;
    return allBytes === 0 ? Infinity : liveBytesMax * this.#storedBytes / allBytes;
  }

  /** The bytes stored in the owned slots, including the pages of deleted collections that are not freed yet. */
  get #storedBytes(): number {
    return this.#sum((slot) => this.parts.engine.slot(slot).usedBytes);
  }

  /**
   * The bytes that count against `maxmemory` at all slot owners, this node included, that have no more keys which the
   * policy lets them evict.
   */
  get #exhaustedBytes(): number {
    const others = this.#others.usage.filter(({ isExhausted }) => isExhausted);
    return others.reduce((sum, { bytes }) => sum + bytes, this.#isExhausted ? this.usedBytes : 0);
  }

  #logSetting(): void {
    const { bytes, policy } = this.#setting;
    const raised = raiseText(this.#setting);
    this.#logged.clear();
    if (raised !== undefined) this.parts.log("warn", raised, { policy });
    else if (bytes > 0) this.parts.log("info", "maxmemory is in force", { bytes, policy });
  }

  #logEviction(reason: string): void {
    if (this.#logged.has(reason)) return;
    this.#logged.add(reason);
    const { bytes, policy } = this.#setting;
    this.parts.log("warn", `${reason}. INFO counts further evictions`, { maxmemory: bytes, policy });
  }

  get #policy(): EvictionPolicy | undefined {
    return POLICIES.get(this.#setting.policy);
  }

  get #eligibleKeys(): number {
    const policy = this.#policy;
    if (policy === undefined) return 0;
    return this.#sum((slot) => {
      const { keys, expiringKeys } = this.parts.engine.slot(slot);
      return policy.needsTtl ? expiringKeys : keys;
    });
  }

  /**
   * Whether this node can evict no more. Under an `allkeys` policy, a node without keys is not exhausted: all that it
   * still stores is pages of deleted collections, which will be freed.
   */
  get #isExhausted(): boolean {
    return this.#fallsShort || (this.#policy?.needsTtl !== false && this.#eligibleKeys === 0);
  }

  /**
   * The bytes that the slot counts against `maxmemory`. Until a flush is swept only the index entries of its keys
   * count, since nobody knows which pages belong to flushed keys.
   */
  #bytesOf(slot: number): number {
    const { usedBytes, keys, hasFloors } = this.parts.engine.slot(slot);
    if (hasFloors) return ROW_COST_BYTES * keys;
    return Math.max(0, usedBytes - (this.#garbage.bySlot.get(slot) ?? 0));
  }

  #unsweptBytesOf(slot: number): number {
    const { usedBytes, hasFloors } = this.parts.engine.slot(slot);
    return hasFloors ? usedBytes - this.#bytesOf(slot) : 0;
  }

  #sum(measure: (slot: number) => number): number {
    let sum = 0;
    for (const slot of this.parts.ownership.owners.keys()) sum += measure(slot);
    return sum;
  }

  #usage(): Omit<UsageReply, "runningTimes"> {
    const { owners, ring } = this.parts.ownership;
    const slots = [...owners.keys()];
    if (this.#setting.bytes > 0) quietly(() => this.#measureGarbage());
    const bytes = slots.map((slot) => this.#bytesOf(slot));
    return {
      slots,
      bytes,
      unsweptBytes: slots.map((slot) => this.#unsweptBytesOf(slot)),
      isExhausted: this.#isExhausted,
      evictedKeys: this.evictedKeys,
      expiredKeys: slots.reduce((sum, slot) => sum + this.parts.engine.slot(slot).expired, 0),
      expiredFields: this.parts.transactions.expired.fields,
      isDiskFull: this.parts.engine.shortage !== "",
      ringVersion: ring?.version ?? 0,
    };
  }
}
