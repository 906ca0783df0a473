/** The simulated clients' transactions, through `transact`, native calls and Redis front ends, and their checks. */

import { type Attempt, Ledger, type List, type Way } from "../../../core/workload/ledger.ts";
import { NATIVE_WAYS } from "../../../core/workload/native.ts";
import { type Redis, REDIS_WAYS, scanningScript } from "../../../core/workload/redis.ts";
import { anomalyText, type PipelinePlace, type Transaction } from "../../../core/check/serializable.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import { TIMEOUTS_MS, type WorkloadClient } from "../client.ts";
import type { TransactionPlan, WayName } from "../plan.ts";
import { AbandoningLoad } from "./abandoning.ts";
import { CachingLoad } from "./caching.ts";
import type { Calls } from "./calls.ts";
import { DOCUMENT_WAYS } from "./documents.ts";
import { ExpiringKeys } from "./expiring.ts";
import { ExpiryTimes } from "./expiry_times.ts";
import { filterWays } from "./filters.ts";
import { FlushLoad } from "./flushes.ts";
import type { Surroundings } from "./surroundings.ts";

/** In runs with TTLs, this share of the operations goes to keys that expire. */
const EXPIRING_SHARE = 0.35;
/** This share of the transactions through a front end goes to JSON documents or Bloom filters. */
const MODULE_SHARE = 0.25;
/** A client whose operation has failed waits about this long, so that an outage does not use up the run's operations. */
const BACKOFF_MS = 100;
/** These send all their commands without waiting for a reply. */
const PIPELINED_WAYS = ["command", "command", "MGET", "MULTI", "script"] as const;
const PIPELINE_LENGTHS = [2, 3, 8, 16];
/** This share of the pipelines only reads, so that one batch carries it across slots and nodes. */
const READ_PIPELINE_SHARE = 0.4;

/** The connection of a pipelined transaction, and its place among those whose order is promised. */
interface Pipelined {
  readonly redis: Redis;
  readonly place: PipelinePlace | undefined;
}

/** The lists that lie in keys of a module's type, and the ways to use them. */
interface ModuleLists {
  readonly where: string;
  readonly ledger: Ledger;
  readonly ways: readonly Way<Redis>[];
  isUsed: boolean;
}

/** Shared by all clients of a run. */
export class TransactionLoad {
  readonly caching: CachingLoad;
  readonly #ledger: Ledger;
  readonly #modules: readonly ModuleLists[];
  readonly #expiring: ExpiringKeys;
  readonly #expiryTimes: ExpiryTimes;
  readonly #flushes: FlushLoad | undefined;
  readonly #abandoning: AbandoningLoad | undefined;
  #position = 0;
  #pipelines = 0;

  constructor(
    readonly shape: TransactionPlan,
    private readonly around: Surroundings,
    private readonly calls: Calls,
  ) {
    const ledgerOf = (prefix: string) =>
      new Ledger(prefix, shape.lists, () => ++this.#position, (ended) => this.#kept(ended));
    this.#ledger = ledgerOf(shape.prefix);
    const moduleOf = (where: string, suffix: string, ways: readonly Way<Redis>[]): ModuleLists => (
      { where, ledger: ledgerOf(shape.prefix + suffix), ways, isUsed: false }
    );
    const documents = moduleOf("JSON documents", "j", DOCUMENT_WAYS);
    const filters = moduleOf("Bloom filters", "bf", filterWays());
    this.#modules = shape.hasFilters ? [documents, filters] : [documents];
    this.caching = new CachingLoad(shape.prefix, around, calls);
    this.#flushes = shape.hasFlushes ? new FlushLoad(around, calls) : undefined;
    const hasOwnProfile = around.plan.profile === "transactions";
    this.#abandoning = hasOwnProfile ? new AbandoningLoad(shape.prefix, around, calls) : undefined;
    this.#expiring = new ExpiringKeys(shape.prefix, around);
    this.#expiryTimes = new ExpiryTimes(shape.prefix, around);
  }

  /** Starts the loops of a client process. They share the run's operations with its other loops. */
  begin(client: WorkloadClient): void {
    for (let i = 0; i < this.shape.concurrency; i++) void this.#loop(client);
    if (this.shape.hasCaches) void this.caching.run(client);
    void this.#flushes?.run(client);
    void this.#abandoning?.run(client);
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
    for (const module of this.#modules.filter(({ isUsed }) => isUsed)) {
      for (const list of module.ledger.lists) {
        while (!await this.#useModule(client, module, [{ list, appends: false }])) {
          await client.world.clock.sleep(500);
        }
      }
    }
    await this.#flushes?.finish(client);
    await this.#abandoning?.finish(client);
  }

  /** Ends the history, and checks it. */
  violations(): string[] {
    const ledgers = [this.#ledger, ...this.#modules.map(({ ledger }) => ledger)];
    const anomalies = ledgers.flatMap((ledger) => ledger.anomalies()).map((each) =>
      `not strictly serializable: ${anomalyText(each)}`
    );
    return [
      ...anomalies,
      ...this.#expiring.violations,
      ...this.#expiryTimes.violations,
      ...this.caching.violations,
      ...this.#flushes?.violations ?? [],
      ...this.#abandoning?.violations ?? [],
    ];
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
      const way = random.pick(this.shape.ways);
      const timeoutMs = random.pick(TIMEOUTS_MS);
      const expires = this.shape.hasTtls && random.chance(EXPIRING_SHARE);
      const isDone = expires
        ? await this.#useExpiring(client, way, timeoutMs)
        : this.shape.pipelineShare > 0 && random.chance(this.shape.pipelineShare)
        ? await this.#runPipeline(client, timeoutMs)
        : await this.#runOne(client, way, timeoutMs);
      if (!isDone || !random.chance(0.3)) {
        await clock.sleep(random.exponential(isDone ? this.shape.thinkMs : BACKOFF_MS));
      }
    }
  }

  #runOne(by: WorkloadClient, way: WayName, timeoutMs: number): Promise<boolean> {
    const { random } = by;
    if (!isNative(way) && random.chance(MODULE_SHARE)) {
      const module = random.pick(this.#modules);
      return this.#useModule(by, module, module.ledger.draw(random));
    }
    return this.#run(by, way, this.#ledger.draw(random), timeoutMs);
  }

  async #useModule(by: WorkloadClient, module: ModuleLists, steps: Attempt["steps"]): Promise<boolean> {
    const { name, random, workload: { trace } } = by;
    const way = random.pick(module.ways);
    module.isUsed = true;
    const { outcome } = await module.ledger.run(`${name} on ${module.where}`, steps, (attempt) => {
      const lists = steps.map(({ list, appends }) => list.name + (appends ? "+" : ""));
      trace?.(`${name}: T${attempt.id} on ${module.where}: ${lists.join(" ")}`);
      return this.calls.track(by, this.calls.withRedis(by, (redis) => way(redis, attempt, random)));
    });
    this.around.count(`transaction on ${module.where}: ${outcome}`);
    return outcome === "done";
  }

  /** The order `keys` is checked for the transactions that begin with one key. */
  async #runPipeline(by: WorkloadClient, timeoutMs: number): Promise<boolean> {
    const { random, workload } = by;
    const id = ++this.#pipelines;
    const isPlain = random.chance(0.5);
    const onlyReads = random.chance(READ_PIPELINE_SHARE);
    const drawn = Array.from(
      { length: random.pick(PIPELINE_LENGTHS) },
      () => this.#ledger.draw(random, onlyReads),
    );
    const isOrdered = ([{ list }]: Attempt["steps"]) =>
      this.shape.order === "strict" || (list === drawn[0]![0].list && list.keys.length === 1);
    workload.left -= Math.min(workload.left, drawn.length >> 1);
    return await this.calls.withRedis(by, async (redis) => {
      const start = () =>
        drawn.map((steps, index) => {
          const way = isPlain ? "command" : random.pick(PIPELINED_WAYS);
          const place = isOrdered(steps) ? { id, index } : undefined;
          return this.#run(by, way, steps, timeoutMs, { redis, place });
        });
      // Only commands that arrive together can form a bundle.
      const areDone = await Promise.all(id % 2 === 0 ? redis.corked(start) : start());
      if (areDone.includes(false)) throw new Error("the connection must not be used again");
    }).then(() => true, () => false);
  }

  async #run(
    by: WorkloadClient,
    way: WayName,
    steps: Attempt["steps"],
    timeoutMs: number,
    pipelined?: Pipelined,
  ): Promise<boolean> {
    const { name, client, random, workload: { trace } } = by;
    let text = "";
    const { outcome, error } = await this.#ledger.run(`${name} by ${way}`, steps, (attempt) => {
      const scans = way === "script" && attempt.id % 4 === 0;
      text = `${name}: T${attempt.id} by ${way}`;
      trace?.(`${text}: ${steps.map(({ list, appends }) => list.name + (appends ? "+" : "")).join(" ")}`);
      return this.calls.track(
        by,
        isNative(way)
          ? NATIVE_WAYS[way]({ client, timeoutMs }, attempt, random)
          : pipelined !== undefined
          ? REDIS_WAYS[way](pipelined.redis, attempt, random)
          : this.calls.withRedis(
            by,
            (redis) => (scans ? scanningScript : REDIS_WAYS[way])(redis, attempt, random),
          ),
      );
    }, pipelined?.place);
    trace?.(`${text} -> ${outcome}${error === undefined ? "" : `: ${messageOf(error)}`}`);
    this.around.count(`transaction by ${way}: ${outcome}`);
    return outcome === "done";
  }

  async #useExpiring(by: WorkloadClient, way: WayName, timeoutMs: number): Promise<boolean> {
    const using = by.random.chance(0.4)
      ? this.calls.withRedis(by, (redis) => this.#expiryTimes.use(by, redis))
      : isNative(way)
      ? this.#expiring.useNative(by, way, timeoutMs)
      : this.calls.withRedis(by, (redis) => this.#expiring.useRedis(by, way, redis));
    return await this.calls.track(by, using).then(() => true, () => false);
  }
}

function isNative(way: WayName): way is keyof typeof NATIVE_WAYS {
  return way in NATIVE_WAYS;
}
