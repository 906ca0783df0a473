/** The transaction layer of a node: one {@link SlotTransactions} for each slot that it serves, and their one timer. */

import type { ForwardReason, OpenBatch } from "../keyspace/redis/direct_path.ts";
import { Space } from "../keyspace/rows.ts";
import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import { scaled } from "../platform/memory/sizes.ts";
import type { Caller, Cancel, Services, World } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { ReadLeases } from "../replication/read_lease.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import type { NodeRef } from "../ring/ring.ts";
import { asKvError } from "../rpc/errors.ts";
import { databases } from "../rpc/messages.ts";
import { StillLoading } from "../storage/cold_rows.ts";
import type { Batch, BatchWaiter, RunnableUnit, Subscribers } from "./batch.ts";
import type { Delegation } from "./delegation/grantor.ts";
import { FollowedSlots } from "./direct/followed_slots.ts";
import { DirectReader, type DirectReply } from "./direct/reader.ts";
import { HOLDERS_PER_SLOT } from "./staged/holders.ts";
import { DEFERRED_MS, LargeQueue } from "./staged/queue.ts";
import { Turns } from "./execution/slices.ts";
import type { KeyRange } from "./delegation/names.ts";
import { Microseconds } from "../keyspace/microseconds.ts";
import { CommitLatency } from "./commit_latency.ts";
import { preloadedRows } from "./peeks/preload.ts";
import { Readers } from "./peeks/readers.ts";
import { Validator } from "./peeks/validator.ts";
import { delegation, SlotChannel } from "./delegation/slot_channel.ts";
import { Ages } from "./pins.ts";
import type { NodeParts } from "./slot.ts";
import type { Placeholder, PlaceTerms } from "./placeholder.ts";
import { SlotTransactions } from "./slot_transactions.ts";
import type { InvalidPeek, PreloadedRow, SlotMessage } from "../../proto/gen/kv/v1/txn.ts";
import { hostSlotOf } from "./delegation/holder_numbers.ts";

/**
 * The interval of the timer that runs while any slot has work in progress. A holder's changes to borrowed keys also
 * accumulate for this long, and are then written back together.
 */
const TICK_MS = 10;
/** A slot whose grants could not be read is tried again after this time. */
const REOPEN_MS = 100;
/** The size limit of the rows that all slots of a node cache from other nodes. */
const CACHE_BYTES_MAX = 64 << 20;
/** The number of ticks between two measurements of the cache's size. */
const TICKS_PER_MEASURE = 25;

const NO_SUBSCRIBERS: Subscribers = {
  count: () => 0,
  publish: () => {},
  wants: () => false,
  notify: () => {},
};

interface TransactionsParts extends
  Pick<
    NodeParts,
    | "engine"
    | "config"
    | "commitThrough"
    | "workers"
    | "indexes"
    | "awaitsExpiry"
    | "awaitsRecount"
    | "sparedGarbage"
  >,
  Pick<World, "clock" | "random" | "log" | "transport" | "memoryGuard"> {
  readonly self: NodeRef;
  readonly ownership: Ownership;
  readonly readLeases: ReadLeases;
}

/**
 * The transaction layer of a node, which README.md explains. A node without transactions pays one array lookup per
 * operation, and runs no timer.
 */
export class Transactions {
  subscribers = NO_SUBSCRIBERS;
  readonly expired: NodeParts["expired"] = { fields: 0 };
  readonly #node: NodeParts;
  readonly #channel: SlotChannel;
  /**
   * The transaction layer of each slot. It is made at the first use after the owner has begun to serve, and kept until
   * that has closed. Each starts from the committed rows, so a second one would miss the records that the first has in
   * flight.
   */
  readonly #slots: (SlotTransactions | undefined)[] = [];
  readonly #active = new Set<SlotTransactions>();
  /** The slots that this node follows, for direct reads. It is undefined unless the setting `reads` is `followers`. */
  readonly #followed: FollowedSlots | undefined;
  /** The reader of the slots that this node follows, for the user who has read them last. */
  #follower: DirectReader | undefined;
  readonly ages = new Ages();
  #cancelTick: Cancel | undefined;
  #ticks = 0;
  #exchanges = 0;
  #isStopped = false;

  constructor(private readonly parts: TransactionsParts) {
    const { engine, ownership, self } = parts;
    this.#followed = parts.readLeases.isEnabled ? new FollowedSlots(parts) : undefined;
    const { ages } = this;
    const latency = new CommitLatency(parts.clock);
    this.#channel = new SlotChannel(
      parts,
      self,
      () => ownership.ring,
      ages,
      (message) => this.#receive(message),
    );
    this.#node = {
      ...parts,
      largeQueue: new LargeQueue(),
      ages,
      microseconds: new Microseconds(),
      expired: this.expired,
      latency,
      readers: new Readers({ ...parts, latency, send: (message) => this.#channel.send(message) }),
      turns: new Turns(parts.clock, parts.memoryGuard),
      subscribers: () => this.subscribers,
      nextExchange: () => ++this.#exchanges,
      isHome: (owner, key) => this.of(owner)?.admits(key, false, Infinity) === true,
      send: (from, to, body) => this.#channel.send({ from, to, body }),
    };
    engine.onRejected((slot, fromLsn) => this.#slots[slot]?.rejected(fromLsn));
    ownership.onEnd((slot) => this.#close(slot));
  }

  bind(services: Services): void {
    services.unary(
      databases.killScripts,
      (_, caller) =>
        Promise.resolve({
          killed: this.#slots.reduce((sum, slot) => sum + (slot?.killScripts(caller) ?? 0), 0),
        }),
    );
    services.stream(delegation.deliver, (replies) => ({
      message: ({ messages, clock }) => {
        this.#node.ages.heard(clock);
        for (const message of messages) this.#receive(message);
      },
      ended: () => replies.end(),
      closed: () => {},
    }));
  }

  /** Runs the batch at its slot, which this node must own. */
  run(batch: Batch, waiter: BatchWaiter): void {
    const { ownership } = this.parts;
    try {
      const owner = ownership.ownerAt(batch.slot);
      const slot = this.of(owner);
      if (slot !== undefined) return slot.run(batch, waiter);
      if (!owner.defer(() => this.#runOnce(batch, waiter))) throw owner.readRefusal();
    } catch (error) {
      waiter.failed(asKvError(error));
    }
  }

  /**
   * Runs a write batch as {@link run} does, but keeps it open for further units in this turn. Returns undefined if it
   * was started as a closed batch instead.
   */
  open(batch: Batch, waiter: BatchWaiter, nowMs: number): OpenBatch<RunnableUnit> | undefined {
    const slot = this.#inUse(batch.slot);
    return slot === undefined ? void this.run(batch, waiter) : slot.open(batch, waiter, nowMs);
  }

  /**
   * Runs a unit that only reads, without a batch. If it needs one, this does nothing, and returns the reason.
   *
   * @param mayFollow whether the unit may read slots that this node only follows
   */
  read(
    slot: number,
    caller: Caller,
    unit: RunnableUnit,
    nowMs: number,
    mayFollow: boolean,
  ): DirectReply | ForwardReason {
    const followed = mayFollow ? this.#followed : undefined;
    const reader = this.#inUse(slot)?.readerFor(caller) ?? (followed && this.#followerFor(caller));
    return reader?.read(slot, unit, nowMs, followed) ?? "no_lease";
  }

  /** Begins a placeholder at the slot. Throws KvError unless this node serves the slot. */
  keepPlace(slot: number, terms: PlaceTerms): Placeholder {
    const owner = this.parts.ownership.ownerAt(slot);
    const served = this.of(owner);
    if (served === undefined) throw owner.readRefusal();
    // A later unit of another node must be younger too, or it could borrow the pinned keys.
    this.#channel.shareClock();
    return served.keepPlace(terms);
  }

  #followerFor(caller: Caller): DirectReader {
    if (this.#follower?.serves(caller)) return this.#follower;
    return this.#follower = new DirectReader(this.#node, undefined, caller);
  }

  #inUse(slot: number): SlotTransactions | undefined {
    const found = this.#slots[slot];
    return found?.owner.state === "serving" ? found : undefined;
  }

  /**
   * Resolves when each key of the range that is delegated now has been returned once, so that the slot's committed
   * state has all writes that were acknowledged before this call. Returns undefined if it has them already. Rejects
   * with KvError if the slot is not served here, or a holder does not reply; with `overloaded` if the result is no
   * longer wanted while a large unit is at work.
   */
  settle(slot: number, range: KeyRange, isWanted: () => boolean = () => true): Promise<void> | undefined {
    const { ownership } = this.parts;
    try {
      const owner = ownership.ownerAt(slot);
      // Once it serves, it could have delegations that this call has not waited for.
      if (owner.state !== "serving") throw owner.readRefusal();
      return this.of(owner)?.settle(range, isWanted);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Returns the transaction layer of the owner's slot. It is undefined while the owner does not serve, since its
   * committed state may lack grants. Throws KvError if the grants cannot be read.
   */
  of(owner: SlotOwner): SlotTransactions | undefined {
    if (owner.state !== "serving") return undefined;
    return this.#slots[owner.slot] ??= new SlotTransactions(
      this.#node,
      owner,
      (slot) => this.#activate(slot),
    );
  }

  /** Whether this node's commits have been very slow for a while. It is exposed for the checkers of tests. */
  get isOverloaded(): boolean {
    return this.#node.latency.isOverloaded;
  }

  /**
   * Starts the transaction layer of an owner that has begun to serve, if it has work left. It must deliver its outbox
   * and check its grants, even if no unit comes.
   */
  began(owner: SlotOwner): void {
    const { engine, clock } = this.parts;
    try {
      if (
        [Space.Outbox, Space.Grants, Space.Staged].some((space) => engine.rowCount(owner.slot, space) > 0)
      ) {
        this.of(owner);
      }
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      clock.after(REOPEN_MS, () => owner.state === "serving" && this.began(owner));
    }
  }

  /** Returns the delegations whose holders do not return them although recalled, each with the slot of its keys. */
  overdue(): (Delegation & { readonly slot: number })[] {
    const nowMs = this.parts.clock.monotonicMs();
    return [...this.#active].flatMap((each) =>
      each.overdue(nowMs).map((found) => ({
        ...found,
        holder: hostSlotOf(found.holder, this.parts.config.msn),
        slot: each.owner.slot,
      }))
    );
  }

  /**
   * Makes large units delay their commits for up to `DEFERRED_MS`, so that a backup can take its cut. It cannot while a
   * committed unit still sends its effects to other slots.
   */
  deferLargeCommits(): void {
    this.#node.largeQueue.deferredUntilMs = this.parts.clock.monotonicMs() + DEFERRED_MS;
  }

  /** Lets large units commit again, once the backup has its cut. */
  resumeLargeCommits(): void {
    this.#node.largeQueue.deferredUntilMs = -Infinity;
  }

  stop(): void {
    this.#isStopped = true;
    this.parts.workers.close();
    this.#cancelTick?.();
    this.#node.readers.stop();
    this.#channel.close();
    // The owners go on until the storage closes.
    for (const slot of this.#slots) slot?.failWaiters();
  }

  /** Runs a batch that has waited for its slot to be served. It fails instead of waiting a second time. */
  #runOnce(batch: Batch, waiter: BatchWaiter): void {
    const owner = this.parts.ownership.owners.get(batch.slot);
    if (owner?.state === "starting") waiter.failed(owner.readRefusal()!);
    else this.run(batch, waiter);
  }

  #receive(message: SlotMessage): void {
    const { from, to, body } = message;
    const { readers, send } = this.#node;
    if (this.#isStopped) return;
    if (body?.$case === "peekRequest") {
      const { id, keys, isPreload } = body.peekRequest;
      const reply = (invalid: InvalidPeek[], rows: PreloadedRow[] = []) =>
        send(to, from, { $case: "peekReply", peekReply: { id, invalid, rows } });
      if (isPreload) reply([], preloadedRows(this.#node, keys));
      else new Validator(this.#node, (owner) => this.of(owner), keys, reply).run();
    } else if (body?.$case === "peekReply") readers.replied(to, body.peekReply);
    else if (body?.$case === "fetchReply" && body.fetchReply.peek?.reader !== undefined) {
      readers.fetchers.get(body.fetchReply.peek.reader.number)?.(message, body.fetchReply);
    } else this.#receiveAtSlot(message);
  }

  #receiveAtSlot(message: SlotMessage): void {
    const { ownership, config, log } = this.parts;
    const owner = ownership.owners.get(hostSlotOf(message.to, config.msn));
    const isKnown = Math.max(message.from, message.to) < (1 + HOLDERS_PER_SLOT) * config.msn;
    if (owner === undefined || !isKnown || message.from === message.to) return;
    try {
      this.of(owner)?.receive(message);
    } catch (error) {
      // The message is handled again after the load, as if the network had delayed it.
      if (error instanceof StillLoading) return void error.loaded.then(() => this.#receiveAtSlot(message));
      if (!(error instanceof KvError)) throw error;
      log("debug", "a message of another slot was dropped", { slot: message.to, error: error.message });
    }
  }

  #close(slot: number): void {
    const closed = this.#slots[slot];
    if (closed === undefined) return;
    assert(closed.owner.state === "closed", "an owner has one SlotTransactions");
    this.#slots[slot] = undefined;
    this.#active.delete(closed);
    closed.failWaiters();
  }

  #activate(slot: SlotTransactions): void {
    if (this.#isStopped) return;
    this.#active.add(slot);
    this.#cancelTick ??= this.parts.clock.after(TICK_MS, () => this.#tick());
  }

  #tick(): void {
    const { clock } = this.parts;
    this.#cancelTick = undefined;
    for (const slot of this.#active) if (!slot.tick(clock.monotonicMs())) this.#active.delete(slot);
    if (++this.#ticks % TICKS_PER_MEASURE === 0) {
      const bytes = this.#active.values().reduce((sum, { cachedBytes }) => sum + cachedBytes, 0);
      if (bytes > scaled(CACHE_BYTES_MAX, this.parts.memoryGuard)) {
        for (const slot of this.#active) slot.shedCache();
      }
    }
    if (this.#active.size > 0) this.#cancelTick ??= clock.after(TICK_MS, () => this.#tick());
  }
}
