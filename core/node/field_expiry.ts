/** Deletes the expired fields of hashes that no command touches. */

import { Hash } from "../keyspace/redis/hashes/hash.ts";
import { openSession } from "../keyspace/redis/session.ts";
import { keyOfName, type RowName, Space, spaceOfName } from "../keyspace/rows.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { type Clock, MEMBER } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import { NO_IDENTITY } from "../replication/write.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import type { Engine } from "../storage/engine.ts";
import type { BatchReply, RunnableUnit } from "../txn/batch.ts";
import { isFileFree } from "../txn/slot.ts";
import type { Transactions } from "../txn/transactions.ts";
import { RunnableRedisUnit } from "./redis/runnable_unit.ts";
import { newUnit } from "../keyspace/redis/unit.ts";

/**
 * The most hashes whose expired fields one batch deletes. `STEP_FIELDS` is the most fields that it deletes from each.
 */
const STEP_KEYS = 128;
const STEP_FIELDS = 256;
/**
 * The most hashes of one slot that are queued, by their timer rows, to have expired fields deleted. A later search for
 * expired rows finds the others again, and those whose batch has failed.
 */
const WAITING_MAX = 65_536;
/** The most batches in flight for one slot. With only one, the latency of a commit would limit the rate of expiry. */
const BATCHES_MAX = 16;

const FINISHED = new Uint8Array(0);
const UNFINISHED = new Uint8Array(1);

/** The hashes of one slot that have expired fields, by the names of their timer rows. */
interface Queue {
  /** The hashes that are still to do, in order, and the number of steps that each may take without waiting. */
  readonly steps: Map<string, number>;
  /** The hashes whose fields a large unit is deleting. */
  readonly large: Set<string>;
}

/**
 * Deletes expired hash fields. Each hash with field TTLs has a stored row that
 * is due when its first field expires, so the slot's next owner continues the work.
 */
export class FieldExpiry {
  /** The work of each slot whose expired fields are being deleted, and the promise of its end. */
  readonly #slots = new Map<number, { readonly queue: Queue; readonly drained: Promise<void> }>();
  #clearings = 0;

  constructor(
    private readonly engine: Engine,
    private readonly ownership: Pick<Ownership, "ownerAt" | "clocks">,
    private readonly transactions: Pick<Transactions, "of" | "run">,
    private readonly clock: Clock,
  ) {}

  /**
   * Queues a hash that may have expired fields, by the name of its timer row. The search for expired rows has found
   * that row.
   */
  add(slot: number, timer: string): void {
    const steps = this.#slots.get(slot)?.queue.steps;
    if (steps === undefined) {
      const queue = { steps: new Map([[timer, 1]]), large: new Set<string>() };
      this.#slots.set(slot, { queue, drained: this.#drain(slot, queue) });
    } else if (steps.size < WAITING_MAX && !steps.has(timer)) steps.set(timer, 1);
  }

  /** Resolves when each slot that has queued hashes now has run out of them. */
  async drained(): Promise<void> {
    await Promise.all(this.#slots.values().map(({ drained }) => drained));
  }

  /**
   * Drops the queued hashes, so that deleting expired fields stops after the batches in flight. A later search for
   * expired rows finds them again.
   */
  clear(): void {
    this.#clearings++;
  }

  async #drain(slot: number, queue: Queue): Promise<void> {
    const { scans } = this.engine;
    const clearings = this.#clearings;
    const inFlight = new Set<Promise<void>>();
    const hasNext = () =>
      queue.steps.size > 0 && inFlight.size < BATCHES_MAX && clearings === this.#clearings;
    do {
      const { ttlsAssigned } = scans;
      await (hasNext() ? this.clock.nextSlice() : Promise.race(inFlight));
      // A slice takes at least as many hashes as have got a timer meanwhile, so that clients cannot outrun it.
      for (let left = scans.ttlsAssigned - ttlsAssigned; left >= 0 && hasNext(); left -= STEP_KEYS) {
        const step = this.#step(slot, queue).catch((error) => {
          if (!(error instanceof KvError)) throw error;
          queue.steps.clear();
        }).finally(() => inFlight.delete(step));
        inFlight.add(step);
      }
    } while (hasNext() || inFlight.size > 0);
    this.#slots.delete(slot);
  }

  /** Runs one batch for the first hashes of the queue. */
  async #step(slot: number, { steps, large }: Queue): Promise<void> {
    const allow = (timer: string, more: number) =>
      steps.set(timer, Math.min(BATCHES_MAX, (steps.get(timer) ?? 0) + more));
    const due = [...steps.entries().take(STEP_KEYS)].flatMap(([timer, count]) => {
      steps.delete(timer);
      const name = large.has(timer) ? undefined : this.#dueKey(slot, timer);
      if (name !== undefined && count > 1) allow(timer, count - 1);
      return name === undefined ? [] : [{ timer, name }];
    });
    if (due.length === 0) return;
    const { results } = await this.#run(slot, due.map(({ name }, i) => stepUnit(name, i)));
    const hasAdvanced = results.some(({ result }) => result?.$case === "done");
    for (const [i, { timer, name }] of due.entries()) {
      const { result } = results[i]!;
      if (result?.$case === "done") {
        // The steps in flight for a hash double until it is finished.
        if (result.done === UNFINISHED) allow(timer, 2);
      } else if (result?.$case !== "refused") {
        if (hasAdvanced) allow(timer, 1);
      } else if (errorFromDetail(result.refused).code === "too-large" && !large.has(timer)) {
        large.add(timer);
        await this.#run(slot, [wholeUnit(name)]).finally(() => large.delete(timer));
      }
    }
  }

  /** The name of the timer's hash, if the timer is due and this slot may expire the key now. Otherwise undefined. */
  #dueKey(slot: number, timer: string): RowName | undefined {
    const { engine, ownership } = this;
    const owner = ownership.ownerAt(slot);
    const served = this.transactions.of(owner);
    const row = served && isFileFree(engine, timer, "read")
      ? owner.appender.row(Space.Timers, timer).row
      : undefined;
    if (row === undefined || row.expiresAtMs > ownership.clocks.now(slot)) return undefined;
    const name = readBinary(row.value);
    return served!.mayExpire(name) ? name : undefined;
  }

  #run(slot: number, units: RunnableUnit[]): Promise<BatchReply> {
    const batch = { slot, units, caller: MEMBER, identity: NO_IDENTITY, requestHash: 1, untilMs: Infinity };
    return new Promise((done, failed) =>
      this.transactions.run({ ...batch, kind: "read", isAbandoned: () => false }, { done, failed })
    );
  }
}

function stepUnit(name: RowName, connection: number): RunnableUnit {
  const run: RunnableUnit["run"] = (context) =>
    Hash.reap(openSession(context, spaceOfName(name), 2), keyOfName(name), STEP_FIELDS)
      ? UNFINISHED
      : FINISHED;
  return { keys: [name], connection, age: 0, stay: true, onlyInspects: () => true, run };
}

/**
 * Returns a unit that deletes all expired fields of the hash, as a side effect of an ordinary read command. It is for
 * fields so long that deleting them needs a worker thread, which runs only commands.
 */
function wholeUnit(name: RowName): RunnableUnit {
  const unit = newUnit([["hrandfield", keyOfName(name), "0"]], spaceOfName(name));
  return new RunnableRedisUnit({ ...unit, stay: true, isLong: true, isNoTouch: true });
}
