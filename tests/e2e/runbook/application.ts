/** BullMQ behind one `kv redis`, and an account of its jobs that is kept outside the cluster. */

import { assertEquals } from "@std/assert";
import { eventually, type KvProcess } from "../harness/process.ts";
import { portOf, startLibraries } from "../redis/programs.ts";
import { Connection, range } from "../../releases/connection.ts";

const QUEUE = "year";
/** So many jobs in a row show that the application is served. */
const JOBS_AS_PROOF = 5;

export class Application implements AsyncDisposable {
  /** One for each deployment, the running one last. */
  readonly #instances: KvProcess[] = [];

  /** @param proxy the address of `kv redis` */
  constructor(private readonly proxy: string) {}

  /** The errors that BullMQ has reported. */
  get failures(): string[] {
    return this.#printed("failed");
  }

  /** The jobs that have run more than once. */
  get repeated(): string[] {
    return repeatsIn(this.#printed("ran"));
  }

  get acknowledged(): string[] {
    return this.#printed("added");
  }

  /** A rolling deployment: the new instance starts, and then the former one stops. */
  async deploy(password: string): Promise<void> {
    const former = this.#instances.at(-1);
    const options = {
      queueName: QUEUE,
      instance: this.#instances.length,
      port: Number(portOf(this.proxy)),
      password,
    };
    const instance = startLibraries("bullmq_ledger.mjs", JSON.stringify(options));
    this.#instances.push(instance);
    await instance.line(/^added /);
    if (former !== undefined) await finish(former);
  }

  /** Waits until further jobs have run. */
  async served(): Promise<void> {
    const goal = this.#printed("ran").length + JOBS_AS_PROOF;
    await eventually("BullMQ is served", () => this.#printed("ran").length >= goal);
  }

  /** Ends the application. The cluster must have each acknowledged job, have no job twice, and have the result of each. */
  async checkJobs(password: string): Promise<void> {
    await finish(this.#instances.at(-1)!);
    using redis = new Connection(this.proxy);
    await redis.send("AUTH", password);
    const count = Number(await redis.send("GET", `bull:${QUEUE}:id`));
    const reads = range(count).map((i) => ["HMGET", `bull:${QUEUE}:${i + 1}`, "data", "returnvalue"]);
    const jobs = await Promise.all(redis.pipeline(reads)) as [data: string, result: string | null][];
    const names = jobs.map(([data]) => JSON.parse(data)?.name);
    const stored = new Set(names);
    assertEquals(this.acknowledged.filter((name) => !stored.has(name)), [], "these jobs are lost");
    assertEquals(repeatsIn(names), [], "these jobs are doubled");
    assertEquals(
      names.filter((name, i) => jobs[i]![1] !== JSON.stringify(name)),
      [],
      "these jobs have no result",
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#instances.map((instance) => instance.kill()));
  }

  /** The rest of each whole line that begins with the word. */
  #printed(word: string): string[] {
    const pattern = new RegExp(`^${word} (.*)\n`, "gm");
    return this.#instances.flatMap(({ out }) => [...out.matchAll(pattern)].map((match) => match[1]!));
  }
}

async function finish(instance: KvProcess): Promise<void> {
  instance.signal("SIGTERM");
  assertEquals(await instance.ended(), 0, instance.err);
}

function repeatsIn(names: readonly string[]): string[] {
  return [...Map.groupBy(names, (name) => name)].filter(([, all]) => all.length > 1).map(([name]) => name);
}
