/** Where commits are slow, a slot that takes seconds to reply is busy, not unavailable. */

import { assert, assertEquals } from "@std/assert";
import { Bench, keyIn } from "./bench.ts";
import { command, store } from "./world.ts";

const write = (...keys: string[]) =>
  command(keys, (context) => keys.forEach((key) => store(context, key, 1)));

Deno.test("commit latency: on a starved node the oldest command keeps its keys longer, but not for good", async () => {
  await using bench = new Bench();
  const holder = await bench.node(1);
  const grantor = await bench.node(2);
  const own = keyIn(holder.slot, "a");
  const foreign = keyIn(grantor.slot, "b");
  for (let i = 0; i < 50; i++) holder.latency.committed(200);
  bench.delays = () => true;
  holder.send(write(own, foreign));
  const younger = holder.send(write(own));
  await bench.pass(3000);
  assertEquals({ ...younger }, {});
  await bench.pass(1500);
  assert(younger.reply !== undefined);
});

Deno.test("commit latency: only commits that stay slow are overload, which spares the repeats of an exchange", async () => {
  await using bench = new Bench();
  const holder = await bench.node(1);
  const grantor = await bench.node(2);
  for (let i = 0; i < 50; i++) holder.latency.committed(1000);
  assertEquals(holder.latency.isOverloaded, false, "a failover is no overload");
  await bench.pass(600);
  holder.latency.committed(300);
  let messages = 0;
  bench.delays = () => ++messages > 0;
  holder.send(write(keyIn(holder.slot, "a"), keyIn(grantor.slot, "b")));
  await bench.pass(1400);
  assertEquals(messages, 1);
  await bench.pass(3000);
  assertEquals([holder.latency.isOverloaded, messages > 1], [false, true]);
});
