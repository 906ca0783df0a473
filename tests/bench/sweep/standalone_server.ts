/** A standalone `kv server`, or a Redis that fsyncs every write, and what the kernel knows about its process. */

import { readdirSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { freePort } from "../../e2e/harness/ports.ts";
import { KvProcess } from "../../e2e/harness/process.ts";
import { isAvailable, lackOf, REFERENCE_REDIS } from "../../runner/tools.ts";
import { Pipeline } from "./pipeline.ts";

export interface Store {
  readonly title: string;
  /** Undefined: the kv of this checkout. */
  readonly program?: string | undefined;
  readonly isKv: boolean;
}

/** Redis rewrites its log only on demand, since the CPU time of the child that does so would not be counted. */
const REDIS_FLAGS = [
  "--appendonly",
  "yes",
  "--appendfsync",
  "always",
  "--save",
  "",
  "--auto-aof-rewrite-percentage",
  "0",
];

/** kv, and what it is compared with: Redis, or another version of kv. */
export function pairOf(against: string | undefined): readonly [Store, Store] {
  if (against === undefined && !isAvailable("redis-8")) throw new Error(lackOf("redis-8"));
  const isKv = against !== undefined;
  return [
    { title: "kv", isKv: true },
    { title: isKv ? "other kv" : "Redis", program: against ?? REFERENCE_REDIS, isKv },
  ];
}

export class StandaloneServer implements AsyncDisposable {
  readonly port = freePort();
  readonly directory = Deno.makeTempDirSync({ prefix: "kv-bench-" });
  #process: KvProcess | undefined;

  constructor(readonly store: Store, private readonly flags: readonly string[] = []) {}

  get pid(): number {
    return this.#process!.pid;
  }

  /** Kills the process if one runs, and starts another. Returns the seconds until that has taken a write. */
  async start(): Promise<number> {
    await this.#process?.kill();
    const startMs = performance.now();
    const flags = ["--port", `${this.port}`, "--bind", "127.0.0.1", "--dir", this.directory];
    const process = new KvProcess(
      this.store.isKv ? ["server", ...flags, ...this.flags] : [...flags, ...REDIS_FLAGS, ...this.flags],
      this.store,
    );
    this.#process = process;
    while (!process.hasEnded) {
      using client = new Pipeline(this.port);
      const isWritable = await client.call("SET started 1").then(() => true, () => false);
      if (isWritable) return (performance.now() - startMs) / 1000;
      await sleep(20);
    }
    throw new Error(`${this.store.title} has ended at its start: ${process.out}${process.err}`);
  }

  get residentBytes(): number {
    return 1024 * this.#figure("status", "VmRSS");
  }

  /** By calls of `write`. kv sends its replies by other calls, and Redis does not. */
  get writtenBytes(): number {
    return this.#figure("io", "wchar");
  }

  /** The paths of all its files. */
  get files(): string[] {
    return readdirSync(this.directory, { recursive: true, encoding: "utf8" }).map((name) =>
      `${this.directory}/${name}`
    );
  }

  get diskBytes(): number {
    return this.files.reduce(
      (sum, path) => sum + 512 * (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0),
      0,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process?.kill();
    await Deno.remove(this.directory, { recursive: true });
  }

  #figure(file: string, name: string): number {
    return Number(
      new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(Deno.readTextFileSync(`/proc/${this.pid}/${file}`))![1],
    );
  }
}
