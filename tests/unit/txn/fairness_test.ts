/** On a slow network, sixteen clients of four keys all get their turn. */

import { assertEquals } from "@std/assert";
import { command, numberAt, store, world } from "./world.ts";

Deno.test("fairness: keys that stay contended for seconds are not mistaken for unavailable ones", () =>
  contend({ latencyMsMin: 1, latencyTailMs: 30 }));

Deno.test("fairness: the oldest command keeps its keys when a round trip outlasts a reservation", () =>
  contend({ latencyMsMin: 40, latencyTailMs: 40 }));

async function contend(latency: { latencyMsMin: number; latencyTailMs: number }) {
  const { send, slotOf, stage, client } = await world({ promiseMs: 3000 });
  const { network, clients } = stage.cluster;
  const clock = clients[0]!.clock!;
  Object.assign(network.settings, latency);
  const native = (keys: string[]) =>
    client.transact(async (tx) => {
      for (const key of keys) tx.put(key, String(await tx.get(key) !== undefined));
    }, { timeoutMs: 80_000 });
  /** As a front end does it, with the latency of its connection. */
  const redis = async (keys: string[]) => {
    let unit = command(
      keys,
      (context) => keys.forEach((key) => store(context, key, numberAt(context, key))),
    );
    for (;; await clock.sleep(20 + network.latencyMs())) {
      const reply = await send(Math.min(...keys.map(slotOf)), [unit]);
      const result = reply instanceof Error ? undefined : reply.results[0]!.result;
      if (result?.$case === "done") return;
      if (result?.$case === "notDone") unit = { ...unit, age: result.notDone.age };
    }
  };
  const accounts = ["ann", "bob", "cyd", "dan"];
  const counts = Array.from({ length: 16 }, () => 0);
  const errors: unknown[] = [];
  const work = async (n: number) => {
    for (let i = n;; i++) {
      await (n % 3 === 0 ? native : redis)([accounts[i % 4]!, accounts[(i + 1 + n % 3) % 4]!, `own${n}`]);
      counts[n]!++;
    }
  };
  for (const n of counts.keys()) work(n).catch((error) => errors.push(error));
  const isOver = () => errors.length > 0 || counts.every((count) => count >= 2);
  await stage.until("every client has committed twice", isOver, 80_000);
  assertEquals(errors, []);
}
