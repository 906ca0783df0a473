/** A standalone `kv server` whose CPU time and longest wait the search benchmark measures. */

import { setTimeout as sleep } from "node:timers/promises";
import { Connection } from "../../differential/resp.ts";
import { Pinger } from "../cliffs/pinger.ts";
import { usedUs } from "../cpu_time.ts";
import { StandaloneServer } from "../sweep/standalone_server.ts";
import { type Command, Pipeline } from "../sweep/pipeline.ts";

/** The cost of some commands. */
export interface Cost {
  /** The CPU time of the server, over all its threads. */
  readonly cpuMs: number;
  /** The CPU time of the server's event loop during another client's slowest `PING`. */
  readonly waitMs: number;
}

export class Subject {
  private constructor(
    private readonly server: StandaloneServer,
    private readonly pipeline: Pipeline,
    private readonly connection: Connection,
  ) {}

  static async start(parts: AsyncDisposableStack, ...flags: string[]): Promise<Subject> {
    const server = parts.use(new StandaloneServer({ title: "kv", isKv: true }, flags));
    await server.start();
    return new Subject(
      server,
      parts.use(new Pipeline(server.port)),
      parts.use(await Connection.open(server.port)),
    );
  }

  get usedUs(): number {
    return usedUs([this.server])[0]!;
  }

  /**
   * Sends this many commands in pipelines of `depth`, and returns the server's microseconds for one.
   *
   * @param last a command that is sent after them, and counts toward their cost
   */
  async repeat(
    count: number,
    depth: number,
    commandOf: (i: number) => Command,
    last?: Command,
  ): Promise<number> {
    const beforeUs = this.usedUs;
    for (let start = 0; start < count; start += depth) {
      const length = Math.min(depth, count - start);
      await this.pipeline.call(...Array.from({ length }, (_, i) => commandOf(start + i)));
    }
    if (last !== undefined) await this.pipeline.call(last);
    return (this.usedUs - beforeUs) / count;
  }

  /** Waits for at most 15 s until the server has finished what the writes have left, such as compaction. */
  async settle(): Promise<void> {
    for (let left = 30; left > 0; left--) {
      const beforeUs = this.usedUs;
      await sleep(500);
      if (this.usedUs - beforeUs < 15_000) return;
    }
  }

  /** Runs the commands one after the other, while another client pings. */
  costOf(...commands: Command[]): Promise<Cost> {
    return this.#costOf(async () => {
      for (const command of commands) await this.pipeline.call(command);
    });
  }

  /** Creates an index, and waits until it has this many documents. */
  build(name: string, definition: string, count: number): Promise<Cost> {
    return this.#costOf(async () => {
      await this.pipeline.call(`FT.CREATE ${name} ${definition}`);
      // A search waits for the index, but only for so long.
      let total: string | null | undefined;
      for (let tries = 0; total === undefined && tries < 20; tries++) {
        const [reply] = await this.connection.send([["FT.SEARCH", name, "*", "LIMIT", "0", "0"]]);
        total = reply!.items?.[0]?.text;
      }
      if (Number(total) !== count) throw new Error(`the index has ${total} of ${count} documents`);
    });
  }

  /** Runs an FT.SEARCH that has NOCONTENT, and returns its keys. */
  async keysOf(index: string, args: readonly string[]): Promise<string[]> {
    const { items, text } = (await this.connection.send([["FT.SEARCH", index, ...args]]))[0]!;
    if (!items) throw new Error(`a search has failed: ${text}`);
    return items.slice(1).map((item) => item.text!);
  }

  async bytesOf(index: string): Promise<number> {
    const info = (await this.connection.send([["FT.INFO", index]]))[0]!.items!;
    const at = info.findIndex(({ text }) => text === "total_index_memory_sz_mb");
    return Number(info[at + 1]!.text) * 2 ** 20;
  }

  async #costOf(work: () => Promise<void>): Promise<Cost> {
    await using pinger = new Pinger(this.server);
    const beforeUs = this.usedUs;
    const { loopMs } = await pinger.during(work);
    return { cpuMs: (this.usedUs - beforeUs) / 1000, waitMs: loopMs };
  }
}
