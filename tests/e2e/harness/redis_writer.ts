/** A Redis client that keeps writing while servers restart, and then checks that no acknowledged write is lost. */

import { assert, assertEquals } from "@std/assert";
import { eventually, pause } from "./process.ts";
import { redisReplies } from "../redis/inline.ts";

type Target = Parameters<typeof redisReplies>[0];

export class RedisWriter implements AsyncDisposable {
  readonly #acknowledged: number[] = [];
  readonly #running: Promise<void>;
  #isStopped = false;
  /** The longest time between two acknowledged writes. */
  longestPauseMs = 0;

  /** Writes through each of the targets in turn. `login` are the commands that each connection begins with. */
  constructor(public targets: readonly Target[], public login: readonly string[] = []) {
    this.#running = this.#run();
  }

  /** Resolves when some more writes have been acknowledged. */
  async progress(): Promise<void> {
    const wanted = this.#acknowledged.length + 2 * this.targets.length;
    await eventually("writes go on", () => this.#acknowledged.length >= wanted || undefined);
  }

  async check(): Promise<void> {
    await this.progress();
    await this[Symbol.asyncDispose]();
    const reads = this.#acknowledged.map((n) => `GET n${n}`);
    const replies = await redisReplies(this.targets[0]!, ...this.login, ...reads);
    assert(reads.length > 0);
    assertEquals([...replies.matchAll(/\$\d+ (\d+)/g)].map(([, n]) => Number(n)), this.#acknowledged);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run(): Promise<void> {
    let lastMs = performance.now();
    for (let n = 0; !this.#isStopped; n++) {
      const target = this.targets[n % this.targets.length]!;
      const replies = await redisReplies(target, ...this.login, `SET n${n} ${n}`, "ECHO done").catch(() =>
        ""
      );
      if (replies.endsWith("+OK $4 done")) {
        this.#acknowledged.push(n);
        this.longestPauseMs = Math.max(this.longestPauseMs, performance.now() - lastMs);
        lastMs = performance.now();
      }
      await pause(100);
    }
  }
}
