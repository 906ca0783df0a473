/** Long values in a cluster: overflow records, and what native calls see of paged strings. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import type { Context } from "../../../core/keyspace/context.ts";
import { openSession } from "../../../core/keyspace/redis/session.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { flattened, Superseded } from "../../../core/node/paged_strings.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { rangeOf } from "../../../core/ring/keys.ts";
import { kv } from "../../../core/rpc/messages.ts";
import type { BatchReply } from "../../../core/txn/batch.ts";
import type { SlotNews, WatchRequest } from "../../../proto/gen/kv/v1/kv.ts";
import { treeFaults } from "../../sim/invariants/space.ts";
import { plain } from "../keyspace/memory.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { command, world } from "./world.ts";

const VALUE = "0123456789".repeat(40);

const redis = (...args: string[]) =>
  command([args[1]!], (context) => plain(openSession(context, 0, 2).call(args)));

async function withSmallPieces() {
  const base = await world({ pieceBytes: 32 });
  const slot = base.slotOf("k");
  const call = async (...args: string[]) => (await base.run(base.complete(slot, redis(...args)))).text;
  const storage = base.nodeOf(slot)!.program!.storage;
  const watch = async (more: Partial<WatchRequest>, lsn = 0) => {
    const news: SlotNews[] = [];
    const places = [{ slot, lsn, below: bytesOf(""), asking: 1 }];
    base.transport.stream(base.ownerAddress("k"), kv.watch, {
      message: (reply) => void news.push(...reply.news),
      closed: () => {},
    }).send({ ...rangeOf(bytesOf("")), anyOrder: false, places, taken: 0, ...more });
    await base.stage.pass(200);
    return news;
  };
  return { ...base, slot, call, storage, watch };
}

Deno.test("an ordinary run pushes and pops 5 MB, and an inquiry gets the popped value", async () => {
  const { run, send, slotOf, newId, countRows } = await world({
    segmentBytes: 8 << 20,
    checkpointBytes: 32 << 20,
  });
  const slot = slotOf("k");
  const identity = newId();
  const value = VALUE.repeat(12_500);
  const replyTo = async (...args: Parameters<typeof send>) => {
    const { result } = (await run(send(...args)) as BatchReply).results[0]!;
    return result?.$case === "done" ? readBinary(result.done) : result;
  };
  assertEquals(await replyTo(slot, [redis("LPUSH", "k", value)], { identity }), "1");
  const second = { identity: { ...identity, sequence: 2 } };
  assert(await replyTo(slot, [redis("RPOP", "k")], second) === value);
  assert(await replyTo(slot, [], { ...second, kind: "inquiry" }) === value);
  await replyTo(slot, [redis("INCR", "k")], { identity: { ...identity, sequence: 3 } });
  assertEquals([Space.Pages, Space.Garbage, Space.Replies].map(countRows), [0, 0, 1]);
});

Deno.test("whichever record of a long write is the first that the log lacks, the old value stays and no page leaks", async () => {
  const { run, send, slot, call, storage, stage, countRows } = await withSmallPieces();
  const append = storage.append.bind(storage);
  await call("RPUSH", "k", "old");
  for (let kept = 0;; kept++) {
    let appended = 0;
    storage.append = (record) => {
      if (appended++ === kept) throw new KvError("disk-full", "the disk is full");
      append(record);
    };
    const reply = await run(send(slot, [redis("LSET", "k", "0", VALUE)]));
    storage.append = append;
    await stage.pass(300);
    assertEquals([treeFaults(stage.cluster), countRows(Space.Garbage)], [[], 0]);
    assertEquals(await call("LINDEX", "k", "0"), reply instanceof Error ? "old" : VALUE);
    if (!(reply instanceof Error)) return assert(kept > 3);
  }
});

Deno.test("native calls see a paged string as a plain one up to 2 MiB, and can replace a longer one", async () => {
  const { run, call, client, text, stage, countRows, transport, ownerAddress, slot } =
    await withSmallPieces();
  const listed = async (collections: boolean) =>
    (await run(Array.fromAsync(client.list("k", { collections })))).map((each) =>
      each.collection ?? textOf(each.value)
    );
  await call("SET", "k", VALUE);
  const dumped = await run(
    new Promise((resolve) =>
      transport.stream(ownerAddress("k"), kv.dump, {
        message: ({ entries }) => resolve(textOf(entries[0]!.value)),
        closed: resolve,
      })
        .send({ slots: [slot], keysOnly: false })
    ),
  );
  assertEquals([await text("k"), await listed(false), dumped], [VALUE, [VALUE], VALUE]);
  await call("SETRANGE", "k", `${2 << 20}`, "x");
  assertEquals((await assertRejects(() => text("k"), KvError)).code, "too-large");
  assertEquals([await listed(false), await listed(true)], [[], ["long-string"]]);
  assertEquals(
    (await run(client.databases.describe(0, bytesOf("k"), { value: true })))?.bytes,
    (2 << 20) + 1,
  );
  await run(client.put("k", "short"));
  await stage.pass(500);
  assertEquals([await text("k"), countRows(Space.Pages)], ["short", 0]);
});

Deno.test("a watch that is behind skips the versions of a paged string that it can no longer read", async () => {
  const { call, watch, storage, slot, stage } = await withSmallPieces();
  await watch({});
  await call("SET", "k", "first");
  const { committedLsn } = storage.slot(slot);
  await call("SET", "k", VALUE.replaceAll("0", "-"));
  await call("SET", "k", VALUE);
  await call("SETRANGE", "k", "0", "x");
  await stage.pass(500);
  const changes = (await watch({}, committedLsn)).flatMap(({ changes }) => changes);
  assertEquals(changes.map(({ value }) => textOf(value)), [`x${VALUE.slice(1)}`]);
});

Deno.test("a string whose pages have arrived before its key's row is not read", async () => {
  const { run, complete, call, storage, slot } = await withSmallPieces();
  await call("SET", "k", VALUE);
  const [name] = storage.scans.rowKeys(slot, Space.Pages);
  const rewrite = ({ rows }: Context) => rows.writePage(0, "k", name!, rows.readPage(0, "k", name!));
  await run(complete(slot, command(["k"], rewrite)));
  assertThrows(() => flattened(storage, { slot, space: 0, key: "k" }, storage.read(slot, "k")!), Superseded);
});
