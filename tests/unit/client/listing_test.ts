import { assert, assertEquals } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { cluster, ringOf, type World } from "./world.ts";

const NAMES = Array.from({ length: 20 }, (_, i) => `key${i}`);

async function filled() {
  const all = await cluster();
  await all.world.run(all.client.putMany(NAMES.map((name) => [name, "value"])));
  return all;
}

/** Runs a call, and returns its result or error with the simulated time that it took. */
async function timed<T>(world: World, call: Promise<T>): Promise<{ result: T | KvError; tookMs: number }> {
  const startMs = world.scheduler.nowMs;
  const result = await world.run(call.catch((error: KvError) => error));
  return { result, tookMs: world.scheduler.nowMs - startMs };
}

Deno.test("list and count: the timeout holds although one slot after the other becomes ready", async () => {
  const { world, nodes, client } = await filled();
  const options = { timeoutMs: 1000 };
  for (const call of [() => client.count("", options), () => Array.fromAsync(client.list("", options))]) {
    const startMs = world.scheduler.nowMs;
    const isReady = (slot: number) => world.scheduler.nowMs - startMs >= 300 * slot;
    for (const node of nodes) {
      node.listFails = (slot) => isReady(slot) ? undefined : new KvError("unavailable", "still sorting");
    }
    const { result, tookMs } = await timed<unknown>(world, call());
    assert(result instanceof KvError && result.message.endsWith("still sorting"), String(result));
    assert(tookMs >= 1000 && tookMs < 1010, `${tookMs}`);
  }
});

Deno.test("list: time that the caller spends between entries does not count against the timeout", async () => {
  const { world, client } = await filled();
  const entries = client.list("", { timeoutMs: 100 })[Symbol.asyncIterator]();
  let count = 0;
  for (; !(await world.run(entries.next())).done; count++) await world.runMs(200);
  assertEquals(count, NAMES.length);
});

Deno.test("list: a TTL runs down while its entry waits for the caller", async () => {
  const { world, nodes, client } = await filled();
  for (const node of nodes) {
    node.pageEntries = NAMES.length;
    node.listedTtlMs = 1000;
  }
  const entries = client.list("", { limit: 3 })[Symbol.asyncIterator]();
  const ttls = [] as unknown[];
  for (let next; !(next = await world.run(entries.next())).done; await world.runMs(600.25)) {
    ttls.push(next.value.ttlMs);
  }
  assertEquals(ttls, [1000, 400, 1]);
});

Deno.test("count: a permanent error is thrown at once", async () => {
  const { world, nodes, client } = await filled();
  nodes[0].listFails = () => {
    throw new KvError("forbidden", "no right");
  };
  const { result, tookMs } = await timed(world, client.count("", { timeoutMs: 5000 }));
  assertEquals((result as KvError).code, "forbidden");
  assert(tookMs < 100, `${tookMs}`);
});

Deno.test("count: a frozen owner is left as soon as the ring names its successor", async () => {
  const { world, masters, nodes: [a, b], client } = await filled();
  for (const [name, value] of a.values) b.values.set(name, value);
  a.process.pause();
  const counting = client.count("", { timeoutMs: 5000 });
  masters[0].offer(ringOf(2, [a.node, b.node], () => b.node), "quietly");
  const { result, tookMs } = await timed(world, counting);
  assertEquals(result, NAMES.length);
  assert(tookMs < 2000, `${tookMs}`);
});
