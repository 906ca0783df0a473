/** Checks expiry times against true time. Each key has one user at a time, so its expiry time is known. */

import { messageOf } from "../../../core/platform/errors.ts";
import type { Redis } from "../../../core/workload/redis.ts";
import type { WorkloadClient } from "../client.ts";
import { WALL_START_MS } from "../world/clock.ts";
import type { Surroundings } from "./surroundings.ts";

const TTLS_MS = [100, 1000, 3000, 60_000, 60_000];
const KEYS_MAX = 6;
/** Synchronized wall clocks are a millisecond off, and count whole milliseconds. */
const ERROR_MS = 4;
/** A key may outlast its time by this, and by the time that the command which finds it takes. */
const LATE_MS = 500;

/** Times are true Unix times. */
interface Timed {
  key: string;
  /** It must exist until then. */
  readonly dueMs: number;
  /** Bounds on the reply to PEXPIRETIME. They are equal once there has been one. */
  leastMs: number;
  mostMs: number;
}

export class ExpiryTimes {
  readonly violations: string[] = [];
  /** A key whose command has failed does not come back here. */
  readonly #idle: Timed[] = [];
  #keys = 0;

  constructor(private readonly prefix: string, private readonly around: Surroundings) {}

  /** Sets a TTL, or runs a command that must keep one, and then reads it. */
  async use(by: WorkloadClient, redis: Redis): Promise<void> {
    const { random, name, workload: { trace } } = by;
    const send: Redis["send"] = async (...words) => {
      trace?.(`${name}: ${words.join(" ")}`);
      if (random.chance(0.5)) return await redis.send(...words);
      // So the command mostly runs at another slot than its key's.
      const commands: typeof words[] = [["MULTI"], ["DEL", this.#newKey()], words, ["EXEC"]];
      const reply = ((await Promise.all(commands.map((each) => redis.send(...each))))[3] as unknown[])[1];
      if (reply instanceof Error) throw reply;
      return reply;
    };
    const timed = this.#idle.splice(random.below(KEYS_MAX), 1)[0] ?? await this.#create(by, send);
    const step = random.pick(["RENAME", "COPY", "KEEPTTL", "wait", "none"]);
    const leftMs = timed.dueMs - this.#nowMs();
    if (step === "RENAME" || step === "COPY") {
      await send(step, timed.key, timed.key = this.#newKey()).catch((error) => {
        if (!messageOf(error).includes("no such key")) throw error;
      });
    }
    if (step === "KEEPTTL") await send("SET", timed.key, "2", "XX", "KEEPTTL");
    if (step === "wait" && leftMs < 1000) await by.world.clock.sleep(leftMs - random.below(50));
    const callMs = this.#nowMs();
    const foundMs = Number(await send("PEXPIRETIME", timed.key));
    const fault = this.#faultOf(timed, foundMs, callMs);
    if (fault !== undefined) {
      return void this.violations.push(`at ${this.around.nowMs().toFixed(3)} ms, ${timed.key} ${fault}`);
    }
    this.around.count("expiry time checked");
    if (foundMs > 0) this.#idle.push({ ...timed, leastMs: foundMs, mostMs: foundMs });
  }

  async #create({ random }: WorkloadClient, send: Redis["send"]): Promise<Timed> {
    const key = this.#newKey();
    const ttlMs = random.pick(TTLS_MS);
    const way = random.pick(["SET", "GETEX", "PEXPIRE"]);
    if (way !== "SET") await send("SET", key, "1");
    const callMs = this.#nowMs();
    const dueMs = callMs + ttlMs;
    const isAbsolute = this.around.plan.wallApartMs === 0 && random.chance(0.5);
    const [suffix, time] = isAbsolute ? ["AT", `${dueMs}`] : ["", `${ttlMs}`];
    if (way === "PEXPIRE") await send(way + suffix, key, time);
    else await send(way, key, ...way === "SET" ? ["1"] : [], `PX${suffix}`, time);
    if (isAbsolute) return { key, dueMs, leastMs: dueMs, mostMs: dueMs };
    return { key, dueMs, leastMs: dueMs - ERROR_MS, mostMs: dueMs + 2 * (this.#nowMs() - callMs) + LATE_MS };
  }

  #faultOf({ dueMs, leastMs, mostMs }: Timed, foundMs: number, callMs: number): string | undefined {
    const { plan, mayHaveLost } = this.around;
    const nowMs = this.#nowMs();
    if (mayHaveLost() || !plan.strictDeadlines) return undefined;
    if (foundMs === -1) return "has lost its TTL";
    if (foundMs === -2) return nowMs < dueMs - ERROR_MS ? `has expired ${dueMs - nowMs} ms early` : undefined;
    // Each node then has its own Unix time.
    if (plan.wallApartMs > 0) return undefined;
    if (foundMs < leastMs || foundMs > mostMs) {
      return `has an expiry time that is ${foundMs - leastMs} ms off`;
    }
    const lateMs = callMs - foundMs;
    return lateMs > LATE_MS + nowMs - callMs ? `exists ${lateMs} ms after its time` : undefined;
  }

  #newKey(): string {
    return `${this.prefix}-timed-${this.#keys++}`;
  }

  #nowMs(): number {
    return Math.floor(WALL_START_MS + this.around.nowMs());
  }
}
