/** One run of a large unit, without a pause, and the encoding of its result. */

import { UserRights } from "../../acl/rights.ts";
import { Abort, type Context, outOfMemory, Refusal } from "../../keyspace/context.ts";
import type { Value } from "../../keyspace/drafts.ts";
import { ScriptMissing } from "../../keyspace/redis/command.ts";
import { type Effect, isCleanupSpace, isKeySpace } from "../../keyspace/rows.ts";
import { finished } from "../../keyspace/steps.ts";
import { messageOf } from "../../platform/errors.ts";
import { type Caller, MEMBER } from "../../platform/ports.ts";
import type { Message, RunnableUnit } from "../batch.ts";
import { checkChannel } from "../execution/key_checks.ts";
import { NewIds } from "../execution/scratch_pages.ts";
import { bytesOfMessage } from "../messages.ts";
import type { Allowance } from "./allowance.ts";
import { ROW_OVERHEAD_BYTES } from "./key_cache.ts";
import { encodedParts, inParts } from "./parts.ts";
import { countEffective, type KeyEvent, type Output } from "./port.ts";
import type { Ask, Conclusion, Parse, Task } from "./protocol.ts";
import { LargeRows, type SlotEffects } from "./rows.ts";
import { ResultBlocks } from "./spool.ts";
import { StoredRows } from "./stored_rows.ts";

const REPLY_BYTES_MAX = 1 << 30;
const CHECK_FUEL = 1000;
/** The number of copies that the node has of a reply: it holds one, and logs that of a write. */
const COPIES_OF_REPLY = 2;
/** The fuel that is charged for a round trip to the node, so that an endless loop of them ends too. */
const REQUEST_FUEL = 20;

type EffectsOf = (written: SlotEffects, ids: NewIds) => Iterable<Effect<Value>>;

const unlinkedPages: EffectsOf = ({ pages }, ids) => pages.values().filter((page) => ids.isUnlinked(page));
/**
 * The order in which a large unit's effects reach a slot: pages, flushes, keys, and then the rows that list pages for
 * deletion in the background. Keys follow flushes, since a floor hides all keys written before it. The lists come last,
 * since that deletion takes no grant, and would follow a stale inner page to live ones.
 */
const PART_ORDER: readonly EffectsOf[] = [
  unlinkedPages,
  ({ pages }, ids) => pages.values().filter((page) => !ids.isUnlinked(page)),
  ({ deletedFirst, floors }) => [...deletedFirst, ...floors],
  ({ effects }) => effects.values().filter(({ space }) => isKeySpace(space)),
  ({ effects }) => effects.values().filter(({ space }) => isCleanupSpace(space)),
];

/**
 * The exception that ends a large run without a result. With `ready`, the run can be repeated once that promise has
 * settled.
 */
export class Interrupted extends Abort {
  constructor(readonly ready?: Promise<unknown>) {
    super("the run is interrupted");
  }
}

export class Execution {
  readonly caller: Caller;
  readonly isReadOnly: boolean;
  readonly #messages: (Message | KeyEvent)[] = [];
  /** A cache of whether any subscriber wants each class of keyspace notification. */
  readonly #wanted: Record<string, boolean> = {};
  #written: ReadonlyMap<number, SlotEffects> = new Map();
  #newIds = new NewIds();
  /** The start of the unit's result, as the unit has written it so far. `#rest` follows it. */
  readonly #spool = new ResultBlocks(() => this.allowance?.collectYoung());
  #rest: Uint8Array = new Uint8Array(0);
  #fuel = 0;
  #checkedFuel = 0;
  #heldBytes = 0;

  constructor(
    private readonly task: Task,
    private readonly ask: Ask,
    private readonly isDropped: () => boolean,
    private readonly allowance?: Allowance,
  ) {
    this.caller = task.rights === undefined ? MEMBER : new UserRights(task.rights.user, task.rights.use);
    this.isReadOnly = task.isReadOnly;
  }

  readonly spend = (fuel: number, bytes = 0): void => {
    if (bytes > 0) this.allowance?.check(bytes);
    if ((this.#fuel += fuel) - this.#checkedFuel < CHECK_FUEL) return;
    this.#checkedFuel = this.#fuel;
    if (this.isDropped()) throw new Interrupted();
    this.allowance?.check();
    const { fuelMax } = this.task;
    if (this.#fuel <= fuelMax) return;
    const limit = `the limit of ${fuelMax} units of work (about ${fuelMax / 1000} ms)`;
    throw new Refusal("too-large", `the command exceeds ${limit}; split it into smaller ones`);
  };

  readonly hold = (bytes: number): void => {
    if ((this.#heldBytes += bytes) > this.task.memoryBytesMax) {
      throw outOfMemory(this.task.memoryBytesMax);
    }
  };

  readonly notify: Context["notify"] = (kind, event, db, key) => {
    this.#wanted[kind] ??= this.ask("wants", kind);
    if (this.#wanted[kind]) this.#send({ kind, event, db, key });
  };

  run(parse: Parse): Conclusion | Interrupted {
    try {
      this.#execute(parse(this.#request()));
      this.hold(this.#replyBytes());
      const messageBytes = this.#messages.reduce((sum, each) => sum + ROW_OVERHEAD_BYTES + sizeOf(each), 0);
      this.allowance?.checkResult(COPIES_OF_REPLY * this.#replyBytes() + messageBytes);
    } catch (error) {
      if (error instanceof Interrupted) return error;
      if (error instanceof ScriptMissing) return { kind: "needs-script", call: error.call };
      if (error instanceof Refusal) {
        return { kind: "refused", code: error.code, message: error.message, reason: error.reason };
      }
      const stack = (error as Error).stack ?? "";
      return { kind: "refused", code: "internal", message: `internal error: ${messageOf(error)}`, stack };
    }
    const slots = new Map(
      this.#written.entries().map(([slot, { bytes, growth }]) => [slot, { bytes, growth }]),
    );
    const messageCount = countEffective(this.#messages);
    return { kind: "done", slots, replyBytes: this.#replyBytes(), messageCount };
  }

  /** Runs the unit, and keeps its effects and reply. The rows that it has read can be garbage-collected afterwards. */
  #execute(unit: RunnableUnit): void {
    const ask: Ask = (name, ...args) => {
      this.spend(REQUEST_FUEL);
      this.allowance?.check();
      return this.ask(name, ...args);
    };
    const stored = new StoredRows(this.task, ask, this.caller, unit.keys, this.hold);
    const rows = new LargeRows(this.task, stored, this);
    this.#rest = finished(unit.run(this.#contextOf(rows), this.caller, this.#spool));
    rows.dropScratch();
    this.#written = rows.effects;
    this.#newIds = rows.newIds;
    if (unit.onlyInspects?.() !== true) {
      stored.reportUses(rows.usedKeys(this.task.countsFrequencies === true));
    }
  }

  /**
   * Yields the result of a finished run in chunks: its effects, then its reply, then its published messages and
   * keyspace notifications.
   */
  *outputs(): Generator<Output, undefined> {
    for (const effectsOf of PART_ORDER) {
      for (const [slot, written] of this.#written) {
        for (const bytes of encodedParts(effectsOf(written, this.#newIds), slot, this.task)) {
          yield { kind: "part", slot, bytes, isUnlinked: effectsOf === unlinkedPages };
        }
      }
    }
    for (const block of this.#spool.drain()) yield* this.#chunksOf(block);
    yield* this.#chunksOf(this.#rest);
    for (const messages of inParts(this.#messages, sizeOf, this.task)) yield { kind: "messages", messages };
  }

  #replyBytes(): number {
    return this.#spool.length + this.#rest.length;
  }

  *#chunksOf(reply: Uint8Array): Generator<Output> {
    for (let at = 0; at < reply.length;) {
      yield { kind: "reply", bytes: new Uint8Array(reply.subarray(at, at += this.task.partBytes)) };
    }
  }

  #request(): Uint8Array {
    this.hold(this.task.requestBytes);
    const request = new Uint8Array(this.task.requestBytes);
    for (let at = 0; at < request.length;) {
      this.allowance?.check();
      const piece = this.ask("upload");
      request.set(piece, at);
      at += piece.length;
    }
    return request;
  }

  #send(message: Message | KeyEvent): void {
    this.spend(2 + (sizeOf(message) >> 8));
    this.hold(ROW_OVERHEAD_BYTES + sizeOf(message));
    this.#messages.push(message);
  }

  #contextOf(rows: LargeRows): Context {
    const { config, nowMs, seed, memoryBytesMax } = this.task;
    const counts = new Map<string, number>();
    return {
      rows,
      limits: {
        ...config,
        replyBytesMax: Math.min(REPLY_BYTES_MAX, memoryBytesMax),
        commandBytesMax: memoryBytesMax,
      },
      following: this.task.following,
      ringLevel: this.task.ringLevel,
      nowMs,
      random: randomFrom(seed),
      spend: this.spend,
      spent: () => this.#fuel,
      publish: (channel, payload, isSharded = false) => {
        checkChannel(this, channel);
        this.#send({ channel, payload, isSharded });
        const id = `${isSharded} ${channel}`;
        if (!counts.has(id)) counts.set(id, this.ask("subscribers", channel, isSharded));
        return counts.get(id)!;
      },
      notify: this.notify,
      retryAfter: (ready) => {
        throw new Interrupted(ready);
      },
    };
  }
}

function sizeOf(message: Message | KeyEvent): number {
  return "channel" in message ? bytesOfMessage(message) : message.key.length;
}

/** The generator SFC32. It has 128 bits of state, so the IDs of pages that two runs draw do not collide. */
function randomFrom(seed: Uint8Array): () => number {
  let [a = 0, b = 0, c = 0, counter = 0] = new Int32Array(new Uint8Array(seed).buffer);
  return () => {
    const result = a + b + counter++ | 0;
    a = b ^ b >>> 9;
    b = c + (c << 3) | 0;
    c = (c << 21 | c >>> 11) + result | 0;
    return (result >>> 0) / 2 ** 32;
  };
}
