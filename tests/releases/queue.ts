/** A job queue whose scripts touch undeclared keys of many slots, as BullMQ's do. */

import { assert, assertEquals } from "@std/assert";
import { messageOf } from "../../core/platform/errors.ts";
import { eventually } from "../e2e/harness/process.ts";
import { Connection, range } from "./connection.ts";

const WAITING = "jobs:mail:waiting";
const ADD = `
  local id = redis.call('INCR', 'jobs:mail:id')
  redis.call('HSET', 'jobs:mail:' .. id, 'data', 'job ' .. id, 'runs', 0)
  redis.call('RPUSH', KEYS[1], id)
  return id`;
const FINISH = `
  local id = redis.call('LPOP', KEYS[1])
  if not id then return 0 end
  redis.call('HINCRBY', 'jobs:mail:' .. id, 'runs', 1)
  redis.call('EXPIRE', 'jobs:mail:' .. id, 1500000000)
  redis.call('ZADD', 'jobs:mail:done', id, id)
  redis.call('INCR', 'finished')
  return tonumber(id)`;

/** The highest job IDs. */
export interface Progress {
  added: number;
  finished: number;
}

/** Adds jobs, and finishes fewer. A connection ends at its first error. */
export class QueueLoad implements AsyncDisposable {
  readonly acknowledged: Progress = { added: 0, finished: 0 };
  readonly failures: string[] = [];
  /** The number of acknowledged adds. */
  adds = 0;
  readonly #loops: Promise<void>[];
  #isStopping = false;

  constructor(address: string, pauseMs = 0) {
    this.#loops = range(5).map((i) => this.#loop(address, i < 3 ? "added" : "finished", pauseMs));
  }

  async more(jobs: number): Promise<void> {
    const goal = this.adds + jobs;
    await eventually(`${jobs} more jobs`, () => this.adds >= goal || this.failures.length > 0 || undefined);
    assertEquals(this.failures, []);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#loops);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #loop(address: string, step: keyof Progress, pauseMs: number): Promise<void> {
    using redis = new Connection(address);
    try {
      while (!this.#isStopping) {
        const id = await redis.send("EVAL", step === "added" ? ADD : FINISH, "1", WAITING) as number;
        this.acknowledged[step] = Math.max(this.acknowledged[step], id);
        if (step === "added") this.adds++;
        await new Promise((resolve) => setTimeout(resolve, pauseMs));
      }
    } catch (error) {
      this.failures.push(messageOf(error));
    }
  }
}

/** Every acknowledged script has run, and none has run in part. The queue must be at rest. */
export async function assertWholeQueue(address: string, acknowledged: Progress): Promise<Progress> {
  using redis = new Connection(address);
  const added = Number(await redis.send("GET", "jobs:mail:id"));
  const finished = Number(await redis.send("GET", "finished"));
  assert(
    added >= acknowledged.added && finished >= acknowledged.finished,
    `${added} added, ${finished} finished`,
  );
  const ids = range(added).map((i) => `${i + 1}`);
  assertEquals(await redis.send("ZRANGE", "jobs:mail:done", "0", "-1"), ids.slice(0, finished));
  assertEquals(await redis.send("LRANGE", WAITING, "0", "-1"), ids.slice(finished));
  await Promise.all(ids.map(async (id, i) => {
    const job = await redis.send("HMGET", `jobs:mail:${id}`, "data", "runs");
    const hasTtl = await redis.send("TTL", `jobs:mail:${id}`) as number > 0;
    assertEquals([job, hasTtl], [[`job ${id}`, i < finished ? "1" : "0"], i < finished]);
  }));
  assertEquals(await redis.send("EXISTS", `jobs:mail:${added + 1}`), 0);
  return { added, finished };
}
