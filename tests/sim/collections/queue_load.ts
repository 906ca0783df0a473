/** The producers and consumers of one queue. */

import { outcomeOf } from "../../../core/workload/ledger.ts";
import type { Redis } from "../../../core/workload/redis.ts";
import { KvError, messageOf } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import type { CollectionPlan, QueueKind } from "../plan.ts";
import type { Calls } from "../transactions/calls.ts";
import type { Surroundings } from "../transactions/surroundings.ts";
import { idOf, memberOf } from "./commands.ts";
import { type Contents, type Pop, QueueHistory } from "./queue_history.ts";
import { type Queue, queueOf } from "./queues.ts";

/** Of one client process, on one queue. */
const BLOCKED_MAX = 3;
const BLOCK_TIMEOUTS_MS = [0, 0, 0, 10, 200, 2000];
/** Without faults, a front end learns within this time that a client has gone. */
const NOTICE_MS = 100;
/** After the faults, a blocked client gets an element within this time. */
const WAKE_MS_MAX = 15_000;

export class QueueLoad {
  readonly #queue: Queue;
  readonly #history = new QueueHistory();
  /** The blocking pops in flight. */
  readonly #blocked = new Map<Pop, WorkloadClient>();
  /** The hash that has a field for each element of a plain list. */
  readonly #jobs: string;
  /** Elements whose field was acknowledged, and those whose field a consumer did not find. */
  readonly #described = new Set<number>();
  readonly #undescribed: number[] = [];
  /** The keys that have had an acknowledged push. A stream has its consumer group from then on. */
  readonly #created = new Set<string>();
  readonly #contents = new Map<string, Contents>();
  #ids = 0;

  constructor(
    readonly kind: QueueKind,
    private readonly shape: CollectionPlan,
    private readonly around: Surroundings,
    private readonly calls: Calls,
  ) {
    this.#queue = queueOf(kind, shape.prefix);
    this.#jobs = `${shape.prefix}-jobs`;
  }

  /** One operation. The queue grows in some phases of the run, and runs empty in the others. */
  async act(by: WorkloadClient): Promise<void> {
    const { random, workload: { left, plan } } = by;
    const key = this.#queue.keys[random.chance(0.7) ? 0 : 1];
    const grows = Math.floor(5 * left / plan.operations) % 3 === 0;
    if (!this.#created.has(key) || random.chance(grows ? 0.6 : 0.25)) {
      return await this.#push(by, key, grows ? random.pick([1, 1, 2, 5]) : 1);
    }
    const mayBlock = [...this.#blocked.values()].filter((each) => each === by).length < BLOCKED_MAX;
    if (!mayBlock || random.chance(0.4)) return await this.calls.track(by, this.#pop(by, key, undefined));
    this.#pop(by, key, random.pick(BLOCK_TIMEOUTS_MS)).catch((error) => this.calls.check(by, error));
  }

  /** Checks that no client stays blocked on a key that has elements, serves the others, and reads what is left. */
  async finish(
    clients: readonly (WorkloadClient | undefined)[],
    retry: (work: () => Promise<unknown>) => Promise<void>,
  ): Promise<void> {
    const by = clients[0]!;
    const blocked = () =>
      [...this.#blocked].flatMap(([pop, client]) => clients.includes(client) ? [pop] : []);
    for (let sinceMs = this.around.nowMs();;) {
      const before = blocked();
      await retry(() => this.#readAll(by));
      if (before.length === 0) return;
      const due = blocked().flatMap(({ keys }) => keys).find((key) =>
        this.#contents.get(key)!.waiting.length > 0
      );
      if (due === undefined) {
        for (const { keys } of blocked()) await retry(() => this.#push(by, by.random.pick(keys), 1));
        sinceMs = this.around.nowMs();
      } else if (this.around.nowMs() - sinceMs > WAKE_MS_MAX) {
        return by.workload.violated(`a client stays blocked on ${due}, which has elements`);
      }
      await by.world.clock.sleep(due === undefined ? 50 : 500);
    }
  }

  /** Call it after {@link finish}. */
  violations(): string[] {
    const overtaken = this.#undescribed.filter((id) => this.#described.has(id));
    return [
      ...this.#history.violations(this.#contents),
      ...overtaken.map((id) => `the push of element ${id} overtook the HSET before it`),
    ].map((text) => `queue ${this.#queue.keys[0]}: ${text}`);
  }

  async #push(by: WorkloadClient, key: string, count: number): Promise<void> {
    const ids = Array.from({ length: count }, () => ++this.#ids);
    const elements = ids.map((id) => memberOf(id, this.shape.memberBytes));
    const push = this.#history.push(key, ids, this.around.nowMs());
    const send = async (redis: Redis) => {
      const described = this.kind === "list" && this.#describe(by, redis, ids);
      await this.#queue.push(redis, key, elements, by.random);
      push.returnMs = this.around.nowMs();
      await described;
    };
    await this.#settle(
      by,
      push,
      () => `push ${ids} to ${key}`,
      this.calls.track(by, this.calls.withRedis(by, send)),
    );
    this.#created.add(key);
  }

  /** Pipelined before the push, which must not overtake it. */
  #describe(by: WorkloadClient, redis: Redis, ids: readonly number[]): Promise<void> {
    const fields = ids.flatMap((id) => [`${id}`, memberOf(id, this.shape.memberBytes)]);
    return redis.send("HSET", this.#jobs, ...fields).then(
      () => ids.forEach((id) => this.#described.add(id)),
      (error) => this.calls.check(by, error),
    );
  }

  async #pop(by: WorkloadClient, key: string, timeoutMs: number | undefined): Promise<void> {
    const { random, world: { clock } } = by;
    const { keys, command, element } = this.#queue.take(key, timeoutMs, random);
    const pop = this.#history.pop(keys, timeoutMs !== undefined, this.around.nowMs());
    if (pop.blocks) this.#blocked.set(pop, by);
    const send = async (redis: Redis, hangUp: () => void) => {
      // A connection that was dead before the pop must not excuse a lost element.
      await redis.send("PING").catch((error) => Promise.reject(new KvError("unreachable", messageOf(error))));
      const leave = () => {
        if (this.around.plan.faultEveryMs.size === 0) pop.takesUntilMs = this.around.nowMs() + NOTICE_MS;
        hangUp();
      };
      const leaves = pop.blocks && random.chance(0.15);
      const cancel = leaves ? clock.after(random.exponential(random.pick([2, 100])), leave) : undefined;
      const reply = await redis.send(...command).finally(cancel);
      pop.returnMs = this.around.nowMs();
      pop.id = reply === null ? undefined : idOf(element(reply), this.shape.memberBytes);
    };
    const text = () => `${command[0]} ${keys.join(" ")} (${timeoutMs ?? "at once"}): ${pop.id ?? "nothing"}`;
    await this.#settle(by, pop, text, this.calls.withRedis(by, send)).finally(() =>
      this.#blocked.delete(pop)
    );
    if (pop.blocks && pop.id !== undefined && pop.returnMs - pop.callMs > 50) {
      this.around.count("blocked client served");
    }
    if (this.kind !== "list" || pop.id === undefined) return;
    const deleted = await this.calls.withRedis(by, (redis) => redis.send("HDEL", this.#jobs, `${pop.id}`));
    if (deleted === 0) this.#undescribed.push(pop.id);
  }

  /** Records the outcome of a push or pop. */
  async #settle(
    by: WorkloadClient,
    call: Pick<Pop, "outcome" | "callMs">,
    text: () => string,
    work: Promise<void>,
  ): Promise<void> {
    let failure = "";
    try {
      await work;
      call.outcome = "done";
    } catch (error) {
      call.outcome = outcomeOf(error);
      failure = `: ${messageOf(error)}`;
      throw error;
    } finally {
      by.workload.trace?.(
        `${by.name}: since ${call.callMs.toFixed(3)} ${text()} -> ${call.outcome}${failure}`,
      );
      this.around.count(`command on a queue (${this.kind}): ${call.outcome}`);
    }
  }

  async #readAll(by: WorkloadClient): Promise<void> {
    const idsOf = (elements: readonly unknown[]) =>
      elements.map((each) => idOf(each, this.shape.memberBytes));
    const read = async (redis: Redis) => {
      for (const key of this.#queue.keys) {
        const { waiting, taken } = await this.#queue.read(redis, key);
        this.#contents.set(key, { waiting: idsOf(waiting), taken: taken && idsOf(taken) });
      }
    };
    await this.calls.track(by, this.calls.withRedis(by, read));
  }
}
