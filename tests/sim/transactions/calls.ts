/** The operations that clients have in flight, their Redis connections, and the errors that they may get. */

import type { Redis } from "../../../core/workload/redis.ts";
import { KvError, messageOf } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import { SimSockets } from "../world/sockets.ts";
import { withLongMultis } from "./long_multis.ts";
import { CLOSED, RedisClient } from "./redis_client.ts";
import type { Surroundings } from "./surroundings.ts";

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
/** A full disk refuses a queued command or the EXEC. The error of a queued command is checked by itself. */
const EXPECTED_REPLIES = new RegExp(
  `^(TRYAGAIN|UNKNOWN|(ERR|EXECABORT) .*(no space left|is full:)|EXECABORT .* previous errors|${CLOSED})`,
);
const CORRUPT_VALUE = /^ERR a value in slot \d+ is corrupt/;

/** Shared by all clients of a run. */
export class Calls {
  /** Idle connections, by client process. */
  readonly #idle = new WeakMap<WorkloadClient, RedisClient[]>();
  /** The client process of each operation in flight. */
  readonly #inFlight: WorkloadClient[] = [];

  constructor(private readonly around: Surroundings) {}

  /** Whether an operation of one of these processes has no reply yet. */
  isWaiting(clients: readonly (WorkloadClient | undefined)[]): boolean {
    return this.#inFlight.some((client) => clients.includes(client));
  }

  /** Counts the operation as in flight, and reports an error that no fault explains. */
  async track<T>(by: WorkloadClient, operation: Promise<T>): Promise<T> {
    this.#inFlight.push(by);
    try {
      return await operation;
    } catch (error) {
      this.check(by, error);
      throw error;
    } finally {
      this.#inFlight.splice(this.#inFlight.indexOf(by), 1);
    }
  }

  /** Reports the error unless a fault explains it. A slot that has lost writes may lack pages of its collections. */
  check({ name, workload }: WorkloadClient, error: unknown): void {
    const isExpected = error instanceof KvError && EXPECTED_CODES.includes(error.code) &&
      (error.code !== "damaged" || workload.corrupted);
    if (isExpected || (workload.plan.collections !== undefined && this.around.mayHaveLost())) return;
    workload.violated(`${name} got an unexpected error: ${messageOf(error)}`);
  }

  /** Lends a connection. Sometimes the client hangs up in the middle. */
  async withRedis<T>(
    by: WorkloadClient,
    use: (redis: Redis & Pick<RedisClient, "corked">, hangUp: () => void) => Promise<T>,
  ): Promise<T> {
    const { random, workload, world } = by;
    const idle = this.#idle.get(by) ?? [];
    this.#idle.set(by, idle);
    const redis = idle.pop() ?? new RedisClient(new SimSockets(world), random.pick(this.around.frontEnds));
    const hangsUp = workload.left > 0 && random.chance(0.02);
    if (hangsUp) world.clock.after(random.exponential(3), () => redis.close());
    const send: Redis["send"] = async (command, ...words) => {
      const reply = await redis.send(command, ...words).catch((error) => {
        const reply = messageOf(error);
        const isExpected = EXPECTED_REPLIES.test(reply) || (workload.corrupted && CORRUPT_VALUE.test(reply));
        throw isExpected ? error : new KvError("internal", reply);
      });
      // Others get time to write between a WATCH, its reads and its EXEC.
      if ((command === "WATCH" || (command === "MGET" && reply !== "QUEUED")) && random.chance(0.3)) {
        await world.clock.sleep(random.exponential(10));
      }
      return reply;
    };
    try {
      const share = this.around.plan.transactions?.longMultiShare ?? 0;
      const padded = share > 0 ? withLongMultis(send, share, random) : send;
      const result = await use({ send: padded, corked: (start) => redis.corked(start) }, () => redis.close());
      if (!hangsUp) idle.push(redis);
      return result;
    } catch (error) {
      redis.close();
      throw error;
    }
  }
}
