/** `Client.snapshot` on a simulated cluster: it is of one moment, whatever fails, and holds writes only briefly. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import type { SavedRow, SnapshotSink } from "../../../core/client/api.ts";
import { SnapshotBuffer } from "../../../core/bulk/backup/spool.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Mirror } from "../../../core/client/snapshot/mirror.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { Machine } from "../../sim/machine.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Incoming } from "../../../core/platform/ports.ts";
import { rangeOf } from "../../../core/ring/keys.ts";
import { databases, kv } from "../../../core/rpc/messages.ts";
import { SlotNews, type WatchReply, type WatchRequest } from "../../../proto/gen/kv/v1/kv.ts";
import { messageWith } from "../rpc/messages.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { seeded } from "../fixtures/random.ts";
import { command, numberAt, store, world } from "../txn/world.ts";
import { cluster } from "./cluster.ts";

type World = Awaited<ReturnType<typeof world>>;

class MemorySink implements SnapshotSink {
  readonly #slots = new Map<number, Map<string, SavedRow>>();
  /** The listings of so many slots have begun. */
  progress = (_slots: number) => {};
  atCut?: () => Promise<boolean>;

  get rows(): SavedRow[] {
    return [...this.#slots.values()].flatMap((rows) => [...rows.values()]);
  }

  setClocks(): void {}

  clear(slot: number): void {
    this.#slots.set(slot, new Map());
    this.progress(this.#slots.size);
  }

  put(slot: number, row: SavedRow): void {
    this.#slots.get(slot)!.set(`${row.space} ${row.key}`, row);
  }

  delete(slot: number, space: number, key: Uint8Array): void {
    this.#slots.get(slot)!.delete(`${space} ${key}`);
  }
}

const ACCOUNTS = Array.from({ length: 24 }, (_, i) => `account${i}`);

/** Moves money between random accounts without a pause, so that the sum stays 0. Each transfer also counts itself. */
function startTransfers({ complete, slotOf, stage }: World) {
  const random = seeded(3);
  const clock = stage.cluster.clients[0]!.clock!;
  const state = { acknowledged: 0, isOver: false };
  const draw = () => ACCOUNTS[Math.floor(random.number() * ACCOUNTS.length)]!;
  const work = async (counter: string) => {
    while (!state.isOver) {
      const from = draw();
      const to = draw();
      const amount = 1 + Math.floor(random.number() * 1e6);
      const transfer = command([from, to, counter], (context) => {
        store(context, from, numberAt(context, from) - amount);
        store(context, to, numberAt(context, to) + amount);
        store(context, counter, numberAt(context, counter) + 1);
      });
      // A transfer never completes if its owner dies.
      await Promise.race([
        complete(slotOf(from), transfer).then(() => state.acknowledged++),
        clock.sleep(2000),
      ]);
    }
  };
  for (let i = 0; i < 6; i++) void work(`count${i}`);
  return state;
}

async function assertWhole(
  { client, run }: World,
  transfers: { acknowledged: number },
  sink = new MemorySink(),
) {
  const before = transfers.acknowledged;
  await run(client.snapshot(sink));
  assertBalanced(sink, before);
}

function assertBalanced(sink: MemorySink, before: number): void {
  const sum = (prefix: string) =>
    sink.rows.reduce((sum, { key, value }) => sum + (textOf(key).startsWith(prefix) ? +textOf(value) : 0), 0);
  assertEquals(sum("account"), 0, "a transfer is torn");
  assert(sum("count") >= before, "an acknowledged transfer is missing");
}

Deno.test("a backup is of one moment: each has the same sum, while transfers run", async () => {
  const each = await world();
  const transfers = startTransfers(each);
  for (let i = 0; i < 6; i++) {
    const before = transfers.acknowledged;
    await each.stage.until("transfers go on", () => transfers.acknowledged > before + 20);
    await assertWhole(each, transfers);
  }
  transfers.isOver = true;
  assertEquals(each.stage.cluster.violations, []);
});

Deno.test("a backup is of one moment although one owner is released later than the other", async () => {
  const each = await world();
  const { network, clients, nodes } = each.stage.cluster;
  const transfers = startTransfers(each);
  for (const { name } of nodes.slice(0, 2)) {
    network.slow(clients[0]!.name, name, 60);
    await assertWhole(each, transfers);
    network.slow(clients[0]!.name, name, 0);
  }
  transfers.isOver = true;
});

Deno.test("one snapshot after another: each is of one moment, also after a failover", async () => {
  const each = await world();
  const clock = each.stage.cluster.clients[0]!.clock!;
  const transfers = startTransfers(each);
  const sink = new MemorySink();
  let cuts = 0;
  let before = 0;
  sink.atCut = async () => {
    assertBalanced(sink, before);
    if (++cuts === 5) return false;
    if (cuts === 3) each.stage.ownerOf(ACCOUNTS[0]!).kill("process");
    await clock.sleep(30);
    before = transfers.acknowledged;
    return true;
  };
  await each.run(each.client.snapshot(sink));
  transfers.isOver = true;
  assertEquals([cuts, each.stage.cluster.violations], [5, []]);
});

/** How far the wall clocks of the reader and of the owner are set forward, once the key is written. */
for (
  const [readerMs, ownerMs, msn] of [
    [0, 0, 1],
    [60_000, 0, 1],
    [60_000, 60_000, 1],
    [60_000, 60_000, 13],
  ] as const
) {
  Deno.test(`a stalled reader lengthens no TTL in a snapshot: clocks set by ${readerMs} and ${ownerMs}, ${msn} slots`, async () => {
    const { stage, client, run } = await cluster({ msn });
    // Until the slots are spread, the key may still move to a node whose clock is not set.
    await stage.pass(3000);
    const reader = stage.cluster.clients[0]!;
    const owner = stage.ownerOf("key");
    await run(client.put("key", "value", { ttlMs: 600_000 }));
    const wantedMs = reader.clock!.wallMs() + 600_000 + readerMs;
    const disk = new SimDisk(reader.clock!, new SeededRandom(1));
    const spool = new SnapshotBuffer(new ScratchFile(() => disk.open("scratch", "new")));
    reader.clock!.wallJumps(readerMs);
    owner.clock!.wallJumps(ownerMs);
    const snapshot = client.snapshot(spool, { timeoutMs: 60_000 });
    // The listing waits for the reader, in the network.
    stage.cluster.network.slow(owner.name, reader.name, 4000);
    await stage.pass(500);
    stage.cluster.network.slow(owner.name, reader.name, 0);
    await run(snapshot);
    const [{ expiresMs }] = [...finished(spool.rowsOf(stage.cluster.slotOf("key"))).keys()] as [SavedRow];
    assert(Math.abs(expiresMs! - wantedMs) < 100, `the key expires ${expiresMs! - wantedMs} ms late`);
  });
}

for (const [when, slots] of [["while it lists", 3], ["just before its cut", 13]] as const) {
  Deno.test(`a backup is of one moment although a node dies ${when}`, async () => {
    const each = await world();
    const transfers = startTransfers(each);
    const sink = new MemorySink();
    await each.stage.until("transfers go on", () => transfers.acknowledged > 50);
    const victim = each.stage.ownerOf(ACCOUNTS[0]!);
    sink.progress = (listed) => listed === slots && victim.program !== undefined && victim.kill("process");
    await assertWhole(each, transfers, sink);
    transfers.isOver = true;
    assertEquals([victim.program, each.stage.cluster.violations], [undefined, []]);
  });
}

Deno.test("a backup that dies holds writes only until its bound, and nobody can hold them for good", async () => {
  const { stage, client, run, transport, ownerAddress, slotOf } = await world();
  const { scheduler } = stage.cluster;
  const hold = (holdMs: number) =>
    run(transport.call(ownerAddress("a"), databases.hold, { id: 7, slots: [slotOf("a")], holdMs }, 5000));
  await assertRejects(() => hold(1001), KvError, "1000 ms at most");
  await run(client.put("a", "1"));
  await hold(200);
  const heldMs = scheduler.nowMs;
  assertEquals(textOf((await run(client.get("a")))!.value), "1");
  assert(scheduler.nowMs - heldMs < 50, "reads go on");
  await run(client.put("a", "2"));
  assert(Math.abs(scheduler.nowMs - heldMs - 200) < 50, `the put took ${scheduler.nowMs - heldMs} ms`);
  const release = run(transport.call(ownerAddress("a"), databases.release, { id: 7 }, 5000));
  await assertRejects(() => release, KvError, "the hold has ended");
  await assertRejects(() => hold(200), KvError, "has just held");
  await stage.pass(600);
  await hold(200);
});

Deno.test("a backup reads a slot that takes many replies, while its keys are created and deleted", async () => {
  const { stage, client, run, keysBeside } = await cluster();
  const keys = keysBeside("key0", "key", 170);
  const versions = new Map<string, number>();
  const textOfAll = (all: Iterable<readonly [string, number]>) => [...all].map(String).sort().join(" ");
  // Such a value fills a reply.
  for (const key of keys.slice(0, 150)) {
    versions.set(key, (await run(client.put(key, new Uint8Array(70_000)))).version);
  }
  const moments = [textOfAll(versions)];
  const sink = new MemorySink();
  let isDone = false;
  const snapshot = client.snapshot(sink).finally(() => isDone = true);
  for (let i = 0; !isDone; i++) {
    // Alternates between keys already sent, keys not yet sent, and new keys.
    const key = keys[[i, 149 - i % 150, 150 + i % 20][i % 3]! % 170]!;
    if (i % 2 === 1) versions.set(key, (await run(client.put(key, "new"))).version);
    else await run(client.delete(key)).then(() => versions.delete(key));
    moments.push(textOfAll(versions));
  }
  await snapshot;
  const found = textOfAll(sink.rows.map(({ key, version }) => [textOf(key), version]));
  assert(moments.includes(found), `the slot never was so: ${found}`);
  assert(moments.indexOf(found) > 3, `only ${moments.indexOf(found)} keys changed while it was read`);
  assertEquals(stage.cluster.violations, []);
});

Deno.test("a backup continues its listing at the next owner", async () => {
  const { stage, client, run, keysBeside } = await cluster();
  const keys = keysBeside("key0", "key", 300);
  for (const key of keys) await run(client.put(key, new Uint8Array(20_000)));
  const victim = stage.ownerOf("key0");
  let listings = 0;
  let rows = 0;
  const sink = new class extends MemorySink {
    override clear(slot: number): void {
      if (slot === stage.cluster.slotOf("key0")) listings++;
      super.clear(slot);
    }
    override put(slot: number, row: SavedRow): void {
      if (++rows === 20) victim.kill("process");
      super.put(slot, row);
    }
  }();
  await run(client.snapshot(sink));
  assertEquals(sink.rows.map(({ key }) => textOf(key)).sort(), keys.toSorted());
  assertEquals([listings, victim.program, stage.cluster.violations], [1, undefined, []]);
});

Deno.test("a backup that falls behind the recent records reads the spool, and lists nothing again", async () => {
  const { stage, client, run, transport, ownerAddress } = await cluster({
    recentBytesMax: 4096,
    spoolMemoryBytesMax: 4096,
  });
  const all = { ...rangeOf(bytesOf("")), anyOrder: true, rows: true, pages: true };
  const replies: WatchReply[] = [];
  await run(client.put("a", ""));
  const stream = transport.stream(ownerAddress("a"), kv.watch, {
    message: (reply) => replies.push(reply),
    closed() {},
  });
  stream.send({
    ...all,
    places: [{ slot: stage.cluster.slotOf("a"), lsn: 0, below: bytesOf(""), asking: 1 }],
    taken: 0,
  });
  await stage.until("the slot is listed", () => replies.length > 0);
  for (let i = 0; i < 200; i++) await run(client.put("a", new Uint8Array(1000)));
  const news = () => replies.flatMap(({ news }) => news);
  const changes = () => news().flatMap(({ changes }) => changes).length;
  assert(changes() < 150, "the watch waits for its client");
  stream.send({ ...all, places: [], taken: replies.length });
  await stage.pass(500);
  assertEquals([changes(), news().filter(({ stretch }) => stretch).length], [200, 1]);
});

Deno.test("on a cold page cache, a backup has threads fetch whole regions, and waits for them", async () => {
  const { stage, client, run, keysBeside } = await cluster();
  const keys = keysBeside("key0", "key", 600);
  await run(Promise.all(keys.map((key) => client.put(key, "value"))));
  const { program, clock } = stage.ownerOf("key0") as Machine<DataNode>;
  const sink = new MemorySink();
  const engine = program!.storage;
  const read = engine.readUncached.bind(engine);
  await run(engine.checkpoint());
  let fetches = 0;
  let inFlight = 0;
  const prefetch = () => {
    fetches++;
    inFlight++;
    return clock!.sleep(20).then(() => void inFlight--);
  };
  Object.assign(engine.options.disk, { isCold: () => true, prefetch });
  engine.readUncached = (slot, key, space) => inFlight === 0 ? read(slot, key, space) : undefined;
  await run(client.snapshot(sink));
  assertEquals(sink.rows.length, keys.length);
  assert(fetches > 0 && fetches < keys.length / 10, `${fetches} fetches`);
});

Deno.test("a mirror takes all events of a reply, and asks for the deadlines of fields as they are stored", async () => {
  const { stage, client, run } = await cluster();
  const present = await run(client.ring());
  const ring = { ...present, slots: present.slots.slice(0, 1) };
  const entry = (key: string) => ({ key: bytesOf(key), value: bytesOf("1"), version: 1, ttlMs: 0 });
  const stream = (_address: string, _method: unknown, incoming: Incoming<WatchReply>) => ({
    send: ({ places: [place], storedDeadlines }: WatchRequest) => {
      assertEquals(storedDeadlines, true);
      const newsOf = (from: string, key: string, until: string) =>
        messageWith(SlotNews, {
          place,
          stretch: { from: bytesOf(from), until: bytesOf(until), entries: [entry(key)] },
        });
      incoming.message({ number: 1, news: [newsOf("\0", "a", "b"), newsOf("b", "b", "")] });
    },
    cancel: () => {},
  });
  const context = {
    ...{ clock: stage.cluster.clients[0]!.clock, timeoutMs: 1000, signal: new AbortController().signal },
    ...{ transport: { stream }, source: { current: ring, ask: () => {} } },
  };
  const sink = new MemorySink();
  new Mirror(context as never, sink, ring).check();
  assertEquals(sink.rows.map(({ key }) => textOf(key)), ["a", "b"]);
});

Deno.test("pages are not sent to a watch of some keys", async () => {
  const { run, transport, ownerAddress } = await cluster();
  const closed = new Promise<Error | undefined>((closed) =>
    transport.stream(ownerAddress("a"), kv.watch, { message: () => {}, closed })
      .send({ ...rangeOf(bytesOf("a")), anyOrder: true, rows: true, pages: true, places: [], taken: 0 })
  );
  assertEquals((await run(closed))?.message, "a watch of pages must cover all keys of all databases");
});
