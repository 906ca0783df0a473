/** One client runs `kv export --follow` into a keyspace in memory, and starts over whenever it fails or is killed. */

import { copyCluster } from "../../../core/bulk/outbound/follow.ts";
import type { Target } from "../../../core/bulk/outbound/target.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { Pacer } from "../../../core/platform/pacer.ts";
import { MemoryKeyspace } from "../../unit/keyspace/memory.ts";
import type { WorkloadClient } from "../client.ts";
import { WALL_START_MS } from "../world/clock.ts";
import { MEMORY_BYTES, temporaryFile } from "./backups.ts";
import type { Bank } from "./bank.ts";
import type { Cache } from "./cache.ts";
import { checkSoon, type Feature, RETRY_MS, type Scene, succeeds } from "./feature.ts";

const EXPORTER = "client1";

export class Export implements Feature {
  readonly thinkMs = RETRY_MS;
  readonly #copy = new MemoryKeyspace();
  /** Asks the export for its last rounds. */
  readonly #stop = new AbortController();
  /** The process in which an export runs. */
  #runsIn: WorkloadClient | undefined;

  constructor(private readonly scene: Scene, private readonly bank: Bank, private readonly cache: Cache) {
    this.#copy.nowMs = WALL_START_MS;
  }

  /** An export outlasts the load, so no step waits for it. */
  act(by: WorkloadClient): Promise<void> {
    if (by.name === EXPORTER && this.#runsIn !== by) void this.#run(by);
    return Promise.resolve();
  }

  /** An export that has followed through the faults must end equal, without listing the cluster again. */
  async finish(by: WorkloadClient): Promise<void> {
    await this.cache.settle(by);
    await this.act(by);
    this.#stop.abort();
    await checkSoon(this.scene, by, () => Promise.resolve(this.#runsIn && "the export does not end"));
    const { prefix, violated, count } = this.scene;
    const extra = new Set(this.#keys().filter((key) => key.startsWith(prefix)));
    for await (const listed of by.client.list(prefix, { collections: true })) {
      const key = readBinary(listed.key);
      const isEqual = listed.collection !== undefined ||
        this.#copy.call("GET", key) === readBinary(listed.value);
      if (!extra.delete(key) || !isEqual) violated(`the export lacks the value of ${key}`);
    }
    if (extra.size > 0) violated(`the export still has ${[...extra][0]}`);
    count("export compared");
  }

  async #run(by: WorkloadClient): Promise<void> {
    this.#runsIn = by;
    const attempt = () =>
      this.#follow(by).catch((error) => {
        this.scene.calls.check(by, error);
        throw error;
      });
    while (!await succeeds(attempt())) await by.world.clock.sleep(RETRY_MS);
    this.#runsIn = undefined;
  }

  #follow(by: WorkloadClient): Promise<boolean> {
    const { acknowledged } = this.bank;
    return copyCluster({
      client: by.client,
      target: this.#target(),
      pacer: new Pacer(by.world.clock, 100),
      spilling: { open: () => temporaryFile(by), memoryBytes: MEMORY_BYTES },
      layout: this.scene.plan.config,
      timeoutMs: 20_000,
      stop: this.#stop.signal,
      listener: { reading() {}, applying() {}, equal() {}, applied: () => this.#checkRound(acknowledged) },
    });
  }

  #checkRound(acknowledged: number): void {
    const copy = this.#copy;
    const books = {
      string: (key: string) => copy.call("GET", key),
      listLength: (key: string) => Number(copy.call("LLEN", key)),
    };
    this.bank.audit("a round of the export", books, acknowledged);
    for (const key of this.#keys()) {
      this.cache.checkExpiry("the export", key, Number(copy.call("PEXPIRETIME", key)));
    }
    this.scene.count("round of an export checked");
  }

  #keys(): string[] {
    return [...this.#copy.keys.keys()].map((name) => name.slice(1));
  }

  #target(): Target {
    const copy = this.#copy;
    return {
      check: () => Promise.resolve(),
      takes: (db) => db === 0,
      async *keys() {
        yield* [...copy.keys.keys()];
      },
      send: (_, args) => {
        const reply = copy.wire(...args);
        if (reply.startsWith("-")) {
          this.scene.violated(`the target of the export refuses ${args[0]}: ${reply}`);
        }
        return Promise.resolve();
      },
      has: (name) => Promise.resolve(copy.keys.has(name)),
      setLibraries: () => Promise.resolve(false),
      setIndexes: () => Promise.resolve(false),
      settle: () => Promise.resolve(),
    };
  }
}
