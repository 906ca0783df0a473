/** What lists, counts and watches show of transactions, collections and other databases. */

import { assertEquals, assertMatch } from "@std/assert";
import { RowType, Space } from "../../../core/keyspace/rows.ts";
import { rangeOf } from "../../../core/ring/keys.ts";
import { kv } from "../../../core/rpc/messages.ts";
import type { SlotNews, WatchRequest } from "../../../proto/gen/kv/v1/kv.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { command, store, world } from "../txn/world.ts";

type World = Awaited<ReturnType<typeof world>>;

const rowOf = (type: RowType) => ({ type, value: bytesOf("internal"), expiresAtMs: 0 });

/** Watches all keys in the slot of `key`. */
function rawWatch({ transport, ownerAddress, slotOf }: World, key: string, more: Partial<WatchRequest> = {}) {
  const news: SlotNews[] = [];
  const stream = transport.stream(ownerAddress(key), kv.watch, {
    message: (reply) => void news.push(...reply.news),
    closed: () => {},
  });
  const places = [{ slot: slotOf(key), lsn: 0, below: bytesOf(""), asking: 1 }];
  stream.send({ ...rangeOf(bytesOf("")), anyOrder: false, places, taken: 0, ...more });
  return news;
}

Deno.test("a list, count, dump or watch that follows a transaction has its writes in other slots", async () => {
  const { run, complete, slotOf, client, transport, ownerAddress } = await world();
  const reads: ((key: string) => Promise<unknown>)[] = [
    async (key) => await client.count(key) === 1,
    async (key) => (await Array.fromAsync(client.list(key))).length === 1,
    async (key) => (await client.watch(key).next()).value?.type === "put",
    (key) =>
      new Promise((resolve) => {
        const incoming = { message: () => resolve(true), closed: () => resolve(false) };
        transport.stream(ownerAddress(key), kv.dump, incoming).send({ slots: [slotOf(key)], keysOnly: true });
      }),
  ];
  await run(client.count(""));
  for (const [i, read] of reads.entries()) {
    const key = `bob${i}`;
    const holder = slotOf(key) === 0 ? 1 : 0;
    // A key that two commands have used stays with its holder, which writes it back only after a while.
    const touch = command([key], ({ rows }) => rows.write(0, key, undefined));
    const write = command([key], (context) => store(context, key, 1));
    const written = complete(holder, touch).then(() => complete(holder, touch)).then(() =>
      complete(holder, write)
    );
    assertEquals(await run(written.then(() => read(key))), true, `read ${i}`);
  }
});

Deno.test("collections are counted, and listed and watched only on request; pages and other databases never show", async () => {
  const each = await world();
  const { run, complete, slotOf, client, keysBeside, stage, transport, ownerAddress } = each;
  const [a, b, c] = keysBeside("k", "k", 3).sort() as [string, string, string];
  await run(client.put(a, "a string"));
  const plain = rawWatch(each, a);
  const typed = rawWatch(each, a, { types: true });
  await stage.pass(100);
  await run(complete(
    slotOf(a),
    command([a, b], (context) => {
      context.rows.write(0, a, rowOf(RowType.Hash));
      context.rows.write(4, c, rowOf(RowType.String));
      context.rows.writePage(0, a, "page", bytesOf("members"));
      store(context, b, "new");
    }),
  ));
  const late = rawWatch(each, a);
  await stage.pass(100);
  const messages = (news: SlotNews[]) =>
    news.filter(({ changes }) => changes.length > 0).map(({ changes }) =>
      changes.map((
        { key, value, deleted, type },
      ) => [textOf(key), deleted ? "deleted" : type ?? "", textOf(value)])
    );
  assertEquals(messages(plain), [[[a, "deleted", ""], [b, "", "new"]]]);
  assertEquals(messages(typed), [[[a, "hash", ""], [b, "", "new"]]]);
  assertEquals(late.flatMap(({ stretch }) => stretch?.entries ?? []).map(({ key }) => textOf(key)), [b]);
  assertEquals(await run(client.count("")), 2);
  assertEquals((await run(Array.fromAsync(client.list("")))).map(({ key }) => textOf(key)), [b]);
  const request = { ...rangeOf(bytesOf("")), slots: [slotOf(a)], limit: 0, keysOnly: false, types: true };
  const { entries } = await run(transport.call(ownerAddress(a), kv.list, request, 1000));
  assertEquals(entries.map(({ type, value }) => [type, textOf(value)]), [["hash", ""], [undefined, "new"]]);
});

Deno.test("an unordered watch without types is refused for a slot whose data it would lack", async () => {
  const each = await world();
  const { run, complete, slotOf, stage } = each;
  const cases = [
    ["a", 0, RowType.String],
    ["b", 0, RowType.List],
    ["c", 9, RowType.String],
    ["d", Space.System, RowType.String],
  ] as const;
  for (const [key, space, type] of cases) {
    await run(complete(slotOf(key), command([], ({ rows }) => rows.write(space, key, rowOf(type)))));
    const news = rawWatch(each, key, { anyOrder: true });
    await stage.pass(100);
    if (key === "a") assertEquals(news.map(({ stretch }) => stretch?.entries.length), [1]);
    else assertMatch(news[0]!.refused!.message, /set `types` or `rows`/);
  }
});
