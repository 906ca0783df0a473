/** Collections in a simulated cluster: however a key goes, its pages leave every replica. */

import { assert, assertEquals } from "@std/assert";
import { openSession } from "../../../core/keyspace/redis/session.ts";
import type { Reply } from "../../../core/keyspace/protocol/reply.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { Machine } from "../../sim/machine.ts";
import { NARROW_PIECE_BYTES, plain } from "../keyspace/memory.ts";
import { command, world } from "../txn/world.ts";

/** Each fills a narrow page. */
function elements(count: number): string[] {
  return Array.from({ length: count }, (_, i) => String(i).padEnd(600, "e"));
}

async function redisWorld(config?: Parameters<typeof world>[0]) {
  const base = await world({ pieceBytes: NARROW_PIECE_BYTES, ...config });
  const { stage, run, complete, slotOf } = base;
  /** Runs a command at this slot, which gets its key by delegation if need be. */
  const callAt = async (slot: number, ...args: string[]) => {
    let reply: Reply = null;
    const atomic = command([args[1]!], (context) => void (reply = openSession(context, 0, 2).call(args)));
    await run(complete(slot, atomic));
    return plain(reply);
  };
  const call = (...args: string[]) => callAt(slotOf(args[1]!), ...args);
  /** Pages and garbage rows, on all running nodes. */
  const innerRows = () =>
    stage.cluster.rings.ring!.slots.flatMap(({ isr }, slot) =>
      isr.map(({ id }) =>
        (stage.cluster.machineOf(id) as Machine<DataNode> | undefined)?.program?.storage.slot(slot)
      )
    ).reduce((sum, view) => sum + (view ? view.rowsIn(Space.Pages) + view.rowsIn(Space.Garbage) : 0), 0);
  return { ...base, call, callAt, innerRows };
}

Deno.test("collector: pages go after DEL, overwriting, expiry, trimming, RENAME and native writes", async () => {
  const { stage, run, client, call, callAt, innerRows, slotOf } = await redisWorld();
  const endings: Record<string, () => Promise<unknown>> = {
    "DEL": () => call("DEL", "list"),
    "DEL at a holder": () => callAt((slotOf("list") + 1) % 13, "DEL", "list"),
    "expiry": () => call("PEXPIRE", "list", "10"),
    "expiry in another database": async () => {
      await call("PEXPIRE", "list", "900");
      return call("MOVE", "list", "5");
    },
    "LTRIM": () => call("LTRIM", "list", "150", "150"),
    "RENAME": async () => {
      await call("RENAME", "list", "other");
      return call("SET", "other", "text");
    },
    "a native delete": () => run(client.delete("list")),
    "a native put": () => run(client.put("list", "text")),
  };
  for (const [name, end] of Object.entries(endings)) {
    await call("RPUSH", "list", ...elements(300));
    assert(innerRows() > 300);
    await end();
    await stage.until(`the pages have gone after ${name}`, () => innerRows() === 0);
  }
});

Deno.test("collector: the next owner continues where a dead one stopped", async () => {
  const { stage, call, innerRows, nodeOf, slotOf } = await redisWorld();
  const slot = slotOf("list");
  await call("RPUSH", "list", ...elements(3000));
  await call("DEL", "list");
  const owner = nodeOf(slot)!;
  assert(owner.program!.storage.rowCount(slot, Space.Pages) > 0, "the collector has not finished");
  owner.kill("process");
  await stage.until("the pages have gone", () => innerRows() === 0);
});

Deno.test("collector: a holder without a replica reads, trims and copies a collection of another node", async () => {
  const { stage, call, callAt, innerRows, nodeOf, slotOf } = await redisWorld({ copies: 1, minInSync: 1 });
  const holder = stage.cluster.rings.ring!.slots.findIndex((_, slot) =>
    nodeOf(slot) !== nodeOf(slotOf("list"))
  );
  const all = elements(1000);
  await call("RPUSH", "list", ...all);
  assertEquals(await callAt(holder, "LRANGE", "list", "0", "-1"), all);
  await callAt(holder, "LTRIM", "list", "300", "599");
  await callAt(holder, "RENAME", "list", "other");
  assertEquals(await call("LRANGE", "other", "0", "-1"), all.slice(300, 600));
  await callAt(holder, "DEL", "other");
  await stage.until("the pages have gone", () => innerRows() === 0);
});

Deno.test("collector: a client that makes garbage as fast as it can does not outrun it", async () => {
  const { call, nodeOf, slotOf, keysBeside } = await redisWorld({ copies: 1, minInSync: 1 });
  const slot = slotOf("list");
  await call("RPUSH", "list", ...elements(1500));
  for (let i = 0; i < 12; i++) await call("COPY", "list", keysBeside("list", "copy", 1)[0]!, "REPLACE");
  const pages = nodeOf(slot)!.program!.storage.rowCount(slot, Space.Pages);
  assert(pages < 6 * 1500, `${pages} pages, of which 3000 are in use`);
});
