/** A node without a successor gets SIGTERM while transactions are in flight, KV_RESTARTS times (8). */

import { assertEquals } from "@std/assert";
import { Connection, show } from "../../differential/resp.ts";
import { LAYOUTS, MSN_OF } from "../../layouts.ts";
import { needs } from "../../runner/tools.ts";
import { Cluster } from "../harness/cluster.ts";
import { eventually, KvProcess, TempDirectory } from "../harness/process.ts";
import { Ensemble } from "../harness/zookeepers.ts";
import { portOf } from "../redis/programs.ts";

const RESTARTS = Number(Deno.env.get("KV_RESTARTS") ?? 8);
const LARGE_ROWS = 3;
/** The keys of each client. Those with more than {@link LARGE_ROWS} send large commands. */
const WIDTHS = [1, 1, 2, 2, 3, 5, 5, 5, 5];

/** Increments its own counters together, and checks each reply against the last one. */
class Counters {
  acknowledged = 0;
  readonly violations: string[] = [];
  #value = 0;
  /** The transactions that have failed since the last reply. Each may have taken effect. */
  #unknown = 0;

  constructor(private readonly redis: Connection, private readonly keys: readonly string[]) {}

  async increment(): Promise<void> {
    const replies = await this.redis.send([["MULTI"], ...this.keys.map((key) => ["INCR", key]), ["EXEC"]]);
    const reply = replies.at(-1)!;
    if (reply.items === undefined) return void this.#unknown++;
    const values = reply.items.map(({ text }) => Number(text));
    const step = values[0]! - this.#value;
    if (new Set(values).size > 1 || !(step >= 1 && step <= 1 + this.#unknown)) {
      this.violations.push(`${this.keys[0]}: ${show(reply)} after ${this.#value}`);
    }
    this.#value = values[0]!;
    this.#unknown = 0;
    this.acknowledged++;
  }
}

function allAdvance(clients: readonly Counters[]): Promise<true> {
  const before = clients.map(({ acknowledged }) => acknowledged);
  const haveAdvanced = () => clients.every(({ acknowledged }, i) => acknowledged >= before[i]! + 3);
  return eventually("each client has replies", () => haveAdvanced() || undefined);
}

for (const layout of LAYOUTS) {
  Deno.test(
    `a shutdown loses, doubles and splits no transaction: ${layout}`,
    needs("zookeeper"),
    async () => {
      await using stack = new AsyncDisposableStack();
      const directory = stack.use(await TempDirectory.make()).path;
      const { addresses: zk } = stack.use(await Ensemble.start(directory, 1));
      const shape = {
        msn: MSN_OF[layout],
        masters: 1,
        data: 1,
        nodeFlags: ["--large-rows", `${LARGE_ROWS}`],
      };
      const cluster = stack.use(await Cluster.start({ zk, directory, ...shape }));
      const node = cluster.dataNodes[0]!;
      const flags = ["--listen", "127.0.0.1:", "--addr", cluster.masterAddresses.join()];
      const port = Number(portOf(await stack.use(new KvProcess(["redis", ...flags])).ready("redis")));
      const clients = await Promise.all(WIDTHS.map(async (length, client) => {
        const keys = Array.from({ length }, (_, i) => `counter:${client}:${i}`);
        return new Counters(stack.use(await Connection.open(port)), keys);
      }));

      let isRunning = true;
      const load = Promise.all(clients.map(async (client) => {
        while (isRunning) await client.increment();
      }));
      try {
        for (let i = 0; i < RESTARTS; i++) {
          await allAdvance(clients);
          await node.stop();
          await cluster.restart(node);
        }
        await allAdvance(clients);
      } finally {
        isRunning = false;
        await load;
      }
      assertEquals(clients.flatMap(({ violations }) => violations), []);
    },
  );
}
