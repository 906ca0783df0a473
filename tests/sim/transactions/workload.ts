/** The simulated clients' transactions, through `transact`, native calls and Redis front ends, and their checks. */

import { type Attempt, Ledger, type List } from "../../../commands/bench/transactions/ledger.ts";
import { NATIVE_WAYS } from "../../../commands/bench/transactions/native.ts";
import { type Redis, REDIS_WAYS } from "../../../commands/bench/transactions/redis.ts";
import { anomalyText, type Transaction } from "../../../core/check/serializable.ts";
import { KvError, messageOf } from "../../../core/platform/errors.ts";
import { TIMEOUTS_MS, type WorkloadClient } from "../client.ts";
import type { TransactionPlan, WayName } from "../plan.ts";
import { SimSockets } from "../world/sockets.ts";
import { ExpiringKeys } from "./expiring.ts";
import { CLOSED, RedisClient } from "./redis_client.ts";
import type { Surroundings } from "./surroundings.ts";

/** In runs with TTLs, this share of the operations goes to keys that expire. */
const EXPIRING_SHARE = 0.25;
/** A client whose operation has failed waits about this long, so that an outage does not use up the run's operations. */
const BACKOFF_MS = 100;
/** The errors that faults may cause. Any other is a bug. */
const EXPECTED_CODES = [
  "unavailable",
  "unreachable",
  "wrong-owner",
  "outcome-unknown",
  "disk-full",
  "damaged",
  "overloaded",
];
const EXPECTED_REPLIES = new RegExp(`^(TRYAGAIN|UNKNOWN|ERR .*(no space left|is full:)|${CLOSED})`);

/** Shared by all clients of a run. */
export class TransactionLoad {
  readonly #ledger: Ledger;
  readonly #expiring: ExpiringKeys;
  /** Idle connections, by client process. */
  readonly #idle = new WeakMap<WorkloadClient, RedisClient[]>();
  /** The client process of each operation in flight. */
  readonly #inFlight: WorkloadClient[] = [];
  #position = 0;

  constructor(readonly shape: TransactionPlan, private readonly around: Surroundings) {
    this.#ledger = new Ledger(
      shape.prefix,
      shape.lists,
      () => ++this.#position,
      (ended) => this.#kept(ended),
    );
    this.#expiring = new ExpiringKeys(shape.prefix, around);
  }

  /** Starts the loops of a client process. They share the run's operations with its other loops. */
  begin(client: WorkloadClient): void {
    for (let i = 0; i < this.shape.concurrency; i++) void this.#loop(client);
  }

  /** Whether an operation of one of these processes has no reply yet. */
  isWaiting(clients: readonly (WorkloadClient | undefined)[]): boolean {
    return this.#inFlight.some((client) => clients.includes(client));
  }

  /** Reads every list, and then appends to the newest ones in each way that the run uses. Repeats what fails. */
  async finish(client: WorkloadClient): Promise<void> {
    const complete = async (way: WayName, lists: readonly List[], appends: boolean) => {
      const [first, ...others] = lists.map((list) => ({ list, appends }));
      while (!await this.#run(client, way, [first!, ...others], 5000)) await client.world.clock.sleep(500);
    };
    const { lists } = this.#ledger;
    await Promise.all(lists.map((list) => complete("MGET", [list], false)));
    for (const way of new Set(this.shape.ways)) await complete(way, lists.slice(-2), true);
    await complete("MGET", lists.slice(-2), false);
  }

  /** Ends the history, and checks it. */
  violations(): string[] {
    const anomalies = this.#ledger.anomalies().map((each) =>
      `not strictly serializable: ${anomalyText(each)}`
    );
    return [...anomalies, ...this.#expiring.violations];
  }

  /** Once acknowledged writes may be lost, replies prove nothing. The history before that is still checked. */
  #kept(transaction: Transaction): Transaction {
    if (!this.around.mayHaveLost()) return transaction;
    const accesses = transaction.accesses.map(({ key, appends }) => ({ key, appends }));
    return { ...transaction, outcome: "unknown", accesses };
  }

  async #loop(client: WorkloadClient): Promise<void> {
    const { workload, random, world: { clock } } = client;
    while (workload.left > 0) {
      workload.left--;
      const [way, timeoutMs] = [random.pick(this.shape.ways), random.pick(TIMEOUTS_MS)];
      const expires = this.shape.hasTtls && random.chance(EXPIRING_SHARE);
      const isDone = expires
        ? await this.#useExpiring(client, way, timeoutMs)
        : await this.#run(client, way, this.#ledger.draw(random), timeoutMs);
      if (!isDone || !random.chance(0.3)) {
        await clock.sleep(random.exponential(isDone ? this.shape.thinkMs : BACKOFF_MS));
      }
    }
  }

  async #run(by: WorkloadClient, way: WayName, steps: Attempt["steps"], timeoutMs: number): Promise<boolean> {
    const { name, client, random, workload: { trace } } = by;
    let text = "";
    const { outcome, error } = await this.#ledger.run(`${name} by ${way}`, steps, (attempt) => {
      text = `${name}: T${attempt.id} by ${way}`;
      trace?.(`${text}: ${steps.map(({ list, appends }) => list.name + (appends ? "+" : "")).join(" ")}`);
      return this.#track(
        by,
        isNative(way)
          ? NATIVE_WAYS[way]({ client, timeoutMs }, attempt, random)
          : this.#withRedis(by, (redis) => REDIS_WAYS[way](redis, attempt, random)),
      );
    });
    trace?.(`${text} -> ${outcome}${error === undefined ? "" : `: ${messageOf(error)}`}`);
    this.around.count(`transaction by ${way}: ${outcome}`);
    return outcome === "done";
  }

  async #useExpiring(by: WorkloadClient, way: WayName, timeoutMs: number): Promise<boolean> {
    const using = isNative(way)
      ? this.#expiring.useNative(by, way, timeoutMs)
      : this.#withRedis(by, (redis) => this.#expiring.useRedis(by, way, redis));
    return await this.#track(by, using).then(() => true, () => false);
  }

  /** Counts the operation as in flight, and reports an error that no fault explains. */
  async #track<T>(by: WorkloadClient, operation: Promise<T>): Promise<T> {
    this.#inFlight.push(by);
    try {
      return await operation;
    } catch (error) {
      const isExpected = error instanceof KvError && EXPECTED_CODES.includes(error.code) &&
        (error.code !== "damaged" || by.workload.corrupted);
      if (!isExpected) by.workload.violated(`${by.name} got an unexpected error: ${messageOf(error)}`);
      throw error;
    } finally {
      this.#inFlight.splice(this.#inFlight.indexOf(by), 1);
    }
  }

  /** Lends a connection. Sometimes the client hangs up in the middle. */
  async #withRedis<T>(by: WorkloadClient, use: (redis: Redis) => Promise<T>): Promise<T> {
    const { random, workload, world } = by;
    const idle = this.#idle.get(by) ?? [];
    this.#idle.set(by, idle);
    const redis = idle.pop() ?? new RedisClient(new SimSockets(world), random.pick(this.around.frontEnds));
    const hangsUp = workload.left > 0 && random.chance(0.02);
    if (hangsUp) world.clock.after(random.exponential(3), () => redis.close());
    const send: Redis["send"] = async (command, ...words) => {
      const reply = await redis.send(command, ...words).catch((error) => {
        throw EXPECTED_REPLIES.test(messageOf(error)) ? error : new KvError("internal", messageOf(error));
      });
      // Others get time to write between a WATCH, its reads and its EXEC.
      if ((command === "WATCH" || command === "MGET" && reply !== "QUEUED") && random.chance(0.3)) {
        await world.clock.sleep(random.exponential(10));
      }
      return reply;
    };
    try {
      const result = await use({ send });
      if (!hangsUp) idle.push(redis);
      return result;
    } catch (error) {
      redis.close();
      throw error;
    }
  }
}

function isNative(way: WayName): way is keyof typeof NATIVE_WAYS {
  return way in NATIVE_WAYS;
}
