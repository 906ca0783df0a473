/** An owner that is silent for a while, as a busy one is, keeps the long unit that it works on. */

import { assertEquals } from "@std/assert";
import { Upstreams } from "../../../core/router/upstreams.ts";
import { PendingBatch } from "../../../core/txn/pending_batch.ts";
import type { BatchWaiter } from "../../../core/txn/batch.ts";
import { intercept, observe } from "../txn/spies.ts";
import { world } from "./world.ts";

const LONG_MULTI = Array(1501).fill("incr n").join("; ");

/** Whether the router gives up its stream to an owner from which nothing arrives for `silentMs`. */
async function endsStream(silentMs: number, hasProgressed: boolean): Promise<boolean> {
  const { stage, connect } = await world({ msn: 1 });
  const { network, clients } = stage.cluster;
  let waiter: BatchWaiter | undefined;
  using _poll = intercept(PendingBatch.prototype, "poll", (_, batch) => {
    waiter ??= Reflect.get(batch, "waiter");
    return "done" as const;
  });
  void connect().send(LONG_MULTI);
  await stage.until("the owner has the unit", () => waiter !== undefined);
  if (hasProgressed) waiter!.progress!();
  await stage.pass(100);
  let hasEnded = false;
  using _broke = observe(Upstreams.prototype, "broke", () => hasEnded = true);
  network.slow(stage.ownerOf("n").name, clients[0]!.name, 60_000);
  await stage.pass(silentMs);
  return hasEnded;
}

Deno.test("a silent owner: its stream lasts through missed pings while a unit has had progress", async () => {
  assertEquals(await endsStream(8000, true), false);
});

Deno.test("a silent owner: its stream ends after about 10 s all the same", async () => {
  assertEquals(await endsStream(12_000, true), true);
});

Deno.test("a silent owner: without progress, its stream ends at the first missed ping", async () => {
  assertEquals(await endsStream(2000, false), true);
});
