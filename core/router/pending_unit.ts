/** A unit on its way to an owner, through all its attempts. */

import { mayWrite } from "../keyspace/redis/command.ts";
import type { ForwardReason } from "../keyspace/redis/direct_path.ts";
import type { CommandError } from "../keyspace/protocol/reply.ts";
import { commandNamed } from "../keyspace/redis/table.ts";
import { declaredKeys, isLongRequest, keysOfCall, wordsOf } from "../keyspace/redis/unit.ts";
import { keyOfName, type RowName, rowName } from "../keyspace/rows.ts";
import type { BlockedOn, Completion, RedisUnit } from "../../proto/gen/kv/v1/redis.ts";
import { assert } from "../platform/assert.ts";
import type { Relay } from "./relay.ts";

/** The most bytes that encoding a field adds to a message, beside its content. */
const FIELD_BYTES = 6;
const UNIT_BYTES = 64;
/** After this many failed gathered batches, a unit goes to its own slot, which may still work. */
const FAILED_GATHERINGS_MAX = 2;
/**
 * The router chooses the slot of a very big unit by only this many of its commands, and this many keys of each. Such a
 * unit counts as touching any key, so its order does not depend on the keys that are left out.
 */
const ROUTING_KEYS = 16;
/** A MULTI with more commands is long from the start, since an attempt in a batch would often be work in vain. */
export const SHORT_MULTI_COMMANDS_MAX = 1500;
/** The size limit of a unit on the direct path. A larger one would gain nothing by it. */
export const DIRECT_BYTES_MAX = 256 << 10;
/** An empty list that all messages share. It is never changed. */
const NONE: readonly never[] = [];

/** The callback for a unit's result: the bytes that the owner has returned, or an error. */
export type OnResult = (result: Uint8Array | CommandError) => void;

/**
 * Under which conditions an outage fails a unit. The tries of blocking commands outwait it, since an error would stop
 * their worker.
 *
 * - `limited`: when it has made no progress for the timeout, or an earlier unit has failed.
 * - `unless-behind-failure`: only when an earlier unit has failed, on which it may rely.
 * - `unlimited`: never.
 */
export type Patience = "limited" | "unless-behind-failure" | "unlimited";

/**
 * How a unit is treated by holds, which delay commands until a key's blocked clients are served.
 *
 * - `ordinary`: it may have to wait for them.
 * - `first try`: it may have to wait too, and once it is sent, its client counts as a waiter.
 * - `unordered`: it never waits, like the try of a client that is queued.
 */
export type Role = "ordinary" | "first try" | "unordered";

/** A read that no owner has been sent yet: why it was queued, and the callback for a result of the direct path. */
export interface UnsentRead {
  reason: ForwardReason;
  readonly done: (completion: Completion) => void;
}

type UnitState = "queued" | "sent" | "over";

/**
 * A unit in the router, through all its attempts. Only these methods change its state:
 *
 * - `send`: from `queued` to `sent`.
 * - `requeue`: from `sent` to `queued`.
 * - `dissolve`: from `sent` to `over`, for a bundle.
 * - `finish` and `withdraw`: to `over`, which is final. A write stays `sent` until its outcome is settled.
 */
export class PendingUnit {
  #state: UnitState = "queued";
  patience: Patience = "limited";
  role: Role = "ordinary";
  /**
   * Whether this is a blocking command's try that may have missed a write to one of its keys, which ended while it was
   * in flight.
   */
  mayBeStale = false;
  /**
   * The unit's sequence number among the writes that may serve blocked clients, or 0 if it is no such write. It is kept
   * through all attempts.
   */
  supplyNumber = 0;
  readonly writes: boolean;
  /**
   * Whether the unit is a write that other clients may act on, such as a push. They must then also see the connection's
   * earlier writes.
   */
  readonly signals: boolean;
  /** Whether the unit has a script, which may touch keys that it does not declare. */
  readonly isScripted: boolean;
  /** Whether the unit may touch keys that {@link keys} lacks. */
  readonly hasUnknownKeys: boolean;
  /** When the unit was queued, by the monotonic clock. */
  queuedMs = 0;
  notBeforeMs = 0;
  /** The lowest slot of the unit's keys, once the number of slots is known. */
  home: number | undefined;
  /** The slot of the unit's latest attempt. */
  sentTo: number | undefined;
  /** The slot to which an owner has redirected the unit, if any. */
  slot: number | undefined;
  /**
   * The slot to which the unit's last attempt went as part of a gathering (a pipeline's writes in one batch). The owner
   * must not redirect it from there. It is undefined if that is the only slot where the unit may be gathered.
   */
  gatheredAt: number | undefined;
  /** The number of gathered batches that have failed as a whole while this unit was the first of its connection. */
  failedGatherings = 0;
  /**
   * For a pipelined read that goes to another slot in the batch of an earlier read, its number (from 1) among its
   * connection's such reads in that batch. It is 0 for any other unit.
   */
  carriedAs = 0;
  /**
   * Set for a read that was not answered at once, under `reads: followers`. It is cleared when the unit first enters a
   * batch.
   */
  unsent: UnsentRead | undefined;
  /** Whether the unit is a bundle of writes to several shards, and is therefore gathered. */
  spansShards = false;
  redirects = 0;
  stay = false;
  age = 0;
  /** The number of the unit's attempts that have done nothing. Its backoff grows with it. */
  failures = 0;
  /**
   * The attempts of the long unit that have ended without effect or progress, one after the other: how many, and when
   * the first one ended.
   */
  fruitless: { attempts: number; readonly sinceMs: number } | undefined;
  /** Whether an attempt has failed with its whole batch, for a transient reason. */
  hasMetOutage = false;
  /** Why the latest attempt has done nothing, or undefined if none has ended. */
  #lastReason: string | undefined;
  sendsScripts = false;
  relay: Relay | undefined;
  /**
   * Whether the unit must be alone in its batch, as after a batch was refused as a whole, perhaps because of another
   * unit.
   */
  goesAlone = false;
  /** Whether the unit is long: it runs in slices, in a batch that no other unit waits for. */
  isLong = false;
  /** Whether the unit must run in a worker thread, because an attempt has exceeded a limit of the event loop. */
  needsWorker = false;
  /** Whether the unit has had to wait for a long unit, which lengthens its timeout. */
  isBehindLong = false;
  /** Whether the unit gets no retry if the attempt in flight does nothing. */
  #isLastAttempt = false;
  /**
   * If this unit runs a blocked client's command again, the keys that the client is blocked on. They are sent as
   * `RedisUnit.awaited`.
   */
  awaited: BlockedOn | undefined;
  #keys: readonly RowName[] | undefined;
  #bareKeys: readonly string[] | undefined;
  #name: string | undefined;
  readonly #bytes: number;
  /** The callback for the result. It is undefined once it has been called, or the caller has gone. */
  #done: OnResult | undefined;

  /**
   * Derives the unit's size and properties from its commands.
   *
   * @param split given for a bundle: makes a unit for each of its commands
   */
  constructor(readonly content: RedisUnit, done: OnResult, readonly split?: () => PendingUnit[]) {
    const { calls, multi, watched } = content;
    let bytes = UNIT_BYTES;
    let writes = content.replay?.checkpoint !== undefined;
    let isScripted = false;
    let readsByPattern = false;
    for (const args of calls) {
      bytes += FIELD_BYTES * (args.length + Number(multi));
      for (let i = 0; i < args.length; i++) bytes += args[i]!.length;
      const command = commandNamed(args[0]);
      if (command === undefined) continue;
      writes ||= mayWrite(command);
      isScripted ||= command.isScripted === true;
      readsByPattern ||= command.readsByPattern?.(args) === true;
    }
    for (const { key } of watched) bytes += key.length + 4 * FIELD_BYTES;
    if (content.replay !== undefined) bytes += JSON.stringify(content.replay).length;
    const first = multi ? undefined : commandNamed(calls[0]?.[0]);
    const isHuge = isLongRequest(bytes, wordsOf(content));
    // A replay of another Redis has no rivals for its keys, and gains nothing by waiting in the owner's queue.
    const isLongMulti = calls.length > SHORT_MULTI_COMMANDS_MAX && content.replay === undefined;
    this.isLong = this.goesAlone = isHuge || isLongMulti;
    if (isHuge && first?.blocking === undefined) {
      this.#keys = calls.slice(0, ROUTING_KEYS).flatMap((args) => keysOfCall(args).slice(0, ROUTING_KEYS))
        .map((key) => rowName(content.db, key));
    }
    this.#done = done;
    // A bundle has only one attempt, so no owner should look for a better slot.
    this.stay = split !== undefined;
    this.#bytes = bytes;
    this.hasUnknownKeys = readsByPattern || isScripted || isHuge;
    this.writes = writes;
    this.isScripted = isScripted;
    this.signals = writes && (multi || !first?.onlyStores);
  }

  get state(): UnitState {
    return this.#state;
  }

  get isLastAttempt(): boolean {
    return this.#isLastAttempt;
  }

  get lastReason(): string | undefined {
    return this.#lastReason;
  }

  /**
   * The keys that the unit declares, with their databases. They are computed on demand, since most units of a
   * single-slot cluster never need them.
   */
  get keys(): readonly RowName[] {
    return this.#keys ??= declaredKeys(this.content);
  }

  /** The unit's {@link keys} without their databases. A key that a call repeats may appear more than once. */
  get bareKeys(): readonly string[] {
    const { calls, watched } = this.content;
    const isSingle = calls.length === 1 && watched.length === 0 && this.#keys === undefined;
    return this.#bareKeys ??= isSingle ? keysOfCall(calls[0]!) : this.keys.map((key) => keyOfName(key));
  }

  /** The keys that decide the unit's slot. In a bundle, those of the first command stand for all others. */
  get routingKeys(): readonly string[] {
    return this.split === undefined ? this.bareKeys : keysOfCall(this.content.calls[0]!);
  }

  /** Whether the unit has several keys, none, or unknown ones. */
  get isWide(): boolean {
    return this.hasUnknownKeys || this.bareKeys.length !== 1;
  }

  /** The text that decides the slot of a unit without keys: its channel, or its script. */
  get subject(): string {
    return this.content.calls[0]?.[1] ?? this.#firstName();
  }

  /** The name of the unit's command. For a script, it also says which script. */
  get name(): string {
    if (this.content.multi) return "multi";
    return this.#name ??= this.isScripted ? `${this.#firstName()} ${this.subject}` : this.#firstName();
  }

  #firstName(): string {
    return commandNamed(this.content.calls[0]?.[0])?.name ?? "";
  }

  /** An upper bound on the encoded size of the unit's next attempt. */
  get bytes(): number {
    let bytes = this.#bytes + (this.relay?.bytes ?? 0);
    for (const text of this.sendsScripts ? this.content.scripts : NONE) bytes += text.length + FIELD_BYTES;
    for (const { key } of this.awaited?.keys ?? NONE) bytes += key.length + 4 * FIELD_BYTES;
    return bytes;
  }

  /** Whether the unit is a write that has been sent, and so may take effect whatever the front end does now. */
  get isWriteInFlight(): boolean {
    return this.#state === "sent" && this.writes;
  }

  get isReported(): boolean {
    return this.#done === undefined;
  }

  /**
   * Whether the unit may go in a batch to a slot other than its own. Blocking commands and watched keys may not, since
   * they go by positions in the logs of their keys' own slots.
   */
  get mayBeGathered(): boolean {
    return !this.goesAlone && this.failedGatherings < FAILED_GATHERINGS_MAX && this.patience === "limited" &&
      this.content.watched.length === 0;
  }

  /**
   * Whether the unit may take the direct path. A write may not if client-side caching must know which connection made
   * it, since the node records that only for whole batches.
   */
  get mayRunDirectly(): boolean {
    const isShort = this.#bytes <= DIRECT_BYTES_MAX && !this.isLong;
    return this.notBeforeMs === 0 && isShort && !this.content.tracking?.author;
  }

  /**
   * Returns the message for the unit's next attempt. It is a copy, since a node of this process may still hold the one
   * before.
   */
  attempt(connection: number): RedisUnit {
    const message = { ...this.content };
    message.connection = connection;
    if (!this.sendsScripts) message.scripts = NONE;
    message.age = this.age;
    message.stay = this.stay || this.gatheredAt !== undefined;
    message.awaited = this.awaited;
    message.relayed = this.relay?.message;
    message.isLong = this.isLong || undefined;
    message.isLarge = this.needsWorker || undefined;
    message.numbersCalls = this.isScripted || undefined;
    return message;
  }

  /** Begins an attempt. */
  send(): void {
    assert(this.#state === "queued", "a unit is in one batch at a time");
    this.#state = "sent";
  }

  /** Queues the unit again after an attempt that has done nothing. */
  requeue(reason: string): void {
    assert(
      this.#state === "sent" && !this.#isLastAttempt,
      "a retry follows an attempt that was not the last",
    );
    assert(this.split === undefined, "a bundle has only one attempt");
    this.#lastReason = reason;
    this.#state = "queued";
  }

  /**
   * Ends a bundle whose only attempt has done nothing, and returns a unit for each of its commands. The first of them
   * keeps the bundle's age.
   */
  dissolve(reason: string): PendingUnit[] {
    assert(this.#state === "sent" && this.split !== undefined, "only a bundle that was sent is dissolved");
    const members = this.split();
    for (const member of members) {
      member.queuedMs = this.queuedMs;
      member.#lastReason = reason;
    }
    members[0]!.age = this.age;
    this.#state = "over";
    return members;
  }

  /** Makes the attempt in flight the last one. It is all that can be done against a write that has been sent. */
  forbidRetry(): void {
    assert(this.isWriteInFlight, "any other unit can be ended at once");
    this.#isLastAttempt = true;
  }

  /** Reports the result, unless one has been reported. A write in flight still holds back the units behind it. */
  report(result: Uint8Array | CommandError): void {
    const done = this.#done;
    this.#done = undefined;
    done?.(result);
  }

  /** Ends the unit with a result. That of a read which has been withdrawn or has timed out is dropped. */
  finish(result: Uint8Array | CommandError): void {
    this.#state = "over";
    this.report(result);
  }

  /**
   * Ends the unit without a result, and returns true. A write in flight cannot be ended: then this returns false, and
   * the write gets its result but no retry.
   */
  withdraw(): boolean {
    this.#isLastAttempt = true;
    if (this.isWriteInFlight) return false;
    this.#state = "over";
    this.#done = undefined;
    return true;
  }
}
