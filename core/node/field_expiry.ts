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
const WAITING_MAX = 8192;

const FINISHED = new Uint8Array(0);
const UNFINISHED = new Uint8Array(1);

/**
 * Deletes expired hash fields, with one batch in flight for each slot. Each hash with field TTLs has a stored row that
 * is due when its first field expires, so the slot's next owner continues the work.
 */
export class FieldExpiry {
  /**
   * For each slot whose expired fields are being deleted, the names of the timer rows of the hashes that are still to
   * do, in order.
   */
  readonly #waiting = new Map<number, Set<string>>();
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
    const timers = this.#waiting.get(slot);
    if (timers === undefined) void this.#drain(slot, new Set([timer]));
    else if (timers.size < WAITING_MAX) timers.add(timer);
  }

  /**
   * Drops the queued hashes, so that deleting expired fields stops after the batches in flight. A later search for
   * expired rows finds them again.
   */
  clear(): void {
    this.#clearings++;
  }

  async #drain(slot: number, timers: Set<string>): Promise<void> {
    this.#waiting.set(slot, timers);
    const clearings = this.#clearings;
    try {
      while (timers.size > 0 && clearings === this.#clearings) {
        await this.clock.nextSlice();
        await this.#step(slot, timers);
      }
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    } finally {
      this.#waiting.delete(slot);
    }
  }

  async #step(slot: number, timers: Set<string>): Promise<void> {
    const due = [...timers.values().take(STEP_KEYS)].flatMap((timer) => {
      timers.delete(timer);
      const name = this.#dueKey(slot, timer);
      return name === undefined ? [] : [{ timer, name }];
    });
    if (due.length === 0) return;
    const { results } = await this.#run(slot, due.map(({ name }, i) => stepUnit(name, i)));
    const hasAdvanced = results.some(({ result }) => result?.$case === "done");
    for (const [i, { timer, name }] of due.entries()) {
      const { result } = results[i]!;
      if (result?.$case === "refused") {
        if (errorFromDetail(result.refused).code === "too-large") await this.#run(slot, [wholeUnit(name)]);
      } else if (result?.$case === "done" ? result.done === UNFINISHED : hasAdvanced) timers.add(timer);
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
