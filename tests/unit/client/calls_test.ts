import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Buffer } from "node:buffer";
import type { Listed } from "../../../core/client/api.ts";
import { PartialFailure } from "../../../core/client/bulk.ts";
import { Operation, WriteIds } from "../../../core/client/operation.ts";
import type { RingSource } from "../../../core/client/ring_source.ts";
import { Servers } from "../../../core/client/servers.ts";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import { backoffMs, systemClock } from "../../../core/platform/system.ts";
import { OperationKind } from "../../../proto/gen/kv/v1/kv.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Told } from "./insight_world.ts";
import { cluster, KEY_A, KEY_B, ringOf, slotOf, text, type World, World as NewWorld } from "./world.ts";

/** The keys of a list, and the error at its end. */
async function listed(list: AsyncIterable<Listed>): Promise<{ keys: string[]; error: KvError | undefined }> {
  const keys: string[] = [];
  try {
    for await (const { key } of list) keys.push(text(key));
  } catch (error) {
    return { keys, error: error as KvError };
  }
  return { keys, error: undefined };
}

/** A cluster with these keys, of both nodes. */
async function filled(names: readonly string[]) {
  const all = await cluster();
  await all.world.run(all.client.putMany(names.map((name) => [name, `value of ${name}`])));
  return all;
}

const NAMES = Array.from({ length: 20 }, (_, i) => `${"abc"[i % 3]}:${i}`).sort();

function codeOf(world: World, promise: Promise<unknown>): Promise<string> {
  return world.run(promise.then(() => "no error", (error: KvError) => error.code));
}

Deno.test("keys and values are any bytes; a string is its UTF-8", async () => {
  const { world, nodes, client } = await cluster();
  await world.run(client.put("schlüssel", "größe"));
  const found = await world.run(client.get(new TextEncoder().encode("schlüssel")));
  assertEquals(text(found?.value), "größe");
  const binary = new Uint8Array([0, 255, 128]);
  await world.run(client.put(new Uint8Array([0xff, 0x00]), binary));
  assertEquals((await world.run(client.get(new Uint8Array([0xff, 0x00]))))?.value, binary);
  assertEquals((await world.run(client.delete("schlüssel"))).outcome, "deleted");
  assertEquals((await world.run(client.delete("schlüssel"))).outcome, "not-found");
  assertEquals(await world.run(client.get("schlüssel")), undefined);
  assert(nodes.every(({ streams }) => streams <= 1));
});

Deno.test("a caller may use its bytes again after the call", async () => {
  const { world, nodes, client } = await cluster();
  for (const length of [3, 5000]) {
    // Its slice() is a view.
    const key = Buffer.from(KEY_A);
    const value = Buffer.alloc(length, "a");
    const put = client.put(key, value);
    key.fill(0);
    value.fill(0);
    await world.run(put);
    assertEquals(text(nodes[0].values.get(KEY_A)?.value), "a".repeat(length));
  }
});

Deno.test("a timeout above 2^31 ms is clamped", () => {
  const delays: number[] = [];
  const world = new NewWorld();
  const after = (delayMs: number) => {
    delays.push(delayMs);
    return () => {};
  };
  const client = world.client(["127.0.0.1:1"], { clock: { ...systemClock, after, every: () => () => {} } });
  client.ring({ timeoutMs: Number.MAX_SAFE_INTEGER }).catch(() => {});
  client.close();
  assertEquals(delays[0], 2 ** 31 - 1);
});

Deno.test("conditions reach the owner", async () => {
  const { world, nodes, client } = await cluster();
  await world.run(client.put(KEY_A, "1"));
  await world.run(client.put(KEY_A, "1", { ifAbsent: true }));
  await world.run(client.delete(KEY_A, { ifVersion: 7 }));
  assertEquals(nodes[0].operations.map(({ condition }) => condition?.kind), [
    undefined,
    { $case: "absent", absent: true },
    { $case: "version", version: 7 },
  ]);
});

Deno.test("invalid input is refused before anything is sent", async () => {
  const { world, nodes, client } = await cluster();
  const refusals: [() => Promise<unknown>, string, string][] = [
    [() => client.get(""), "invalid", "the key is empty"],
    [
      () => client.put("a", new Uint8Array(4 << 20)),
      "too-large",
      "the key with its value has 4194305 bytes: at most 4193280 are allowed",
    ],
    [() => client.put("a", "1", { ifAbsent: true, ifVersion: 1 }), "invalid", "cannot be combined"],
    [() => client.put("a", "1", { ifVersion: 0 }), "invalid", "ifVersion 0"],
    [() => client.get("a", { timeoutMs: 0 }), "invalid", "timeoutMs 0"],
    [() => client.get("a", { timeoutMs: Infinity }), "invalid", "timeoutMs Infinity"],
  ];
  for (const [call, code, words] of refusals) {
    const error = await assertRejects(() => world.run(call()), KvError, words);
    assertEquals(error.code, code);
  }
  await world.runMs(100);
  assertEquals(nodes.flatMap(({ operations }) => operations), []);
  assertThrows(() => new NewWorld().client(["127.0.0.1:1"], { timeoutMs: -1 }), KvError, "timeoutMs -1");
});

Deno.test("a value too large for a message is refused, and disturbs no other operation", async () => {
  const { world, nodes, client } = await cluster();
  const huge = client.put(KEY_A, new Uint8Array(4 * 1024 * 1024));
  const other = client.put(KEY_A, "1");
  assertEquals(await codeOf(world, huge), "too-large");
  assertEquals((await world.run(other)).outcome, "created");
  assertEquals(nodes[0].streams, 1);
  // The sequence that was not used must not keep results alive at the servers.
  await world.run(client.put(KEY_A, "2"));
  assertEquals(nodes[0].batches.at(-1)!.lowestUnfinished, nodes[0].operations.at(-1)!.sequence);
});

Deno.test("putMany: waits for all puts, and reports a partial failure", async () => {
  const { world, nodes, client } = await cluster();
  nodes[0].script = () => "disk-full";
  const put = client.putMany([[KEY_A, "1"], [KEY_B, "1"]]);
  const error = await assertRejects(() => world.run(put), PartialFailure, "stopped after writing 1 key");
  assertEquals([error.code, error.count, error.failure.code], ["outcome-unknown", 1, "disk-full"]);
  assertEquals(await codeOf(world, client.putMany([[KEY_A, "1"]])), "disk-full");
  assertEquals(text(nodes[1].values.get(KEY_B)?.value), "1");
});

Deno.test("a client with 10,000 operations in flight takes no more, and says so", async () => {
  const { world, nodes, client } = await cluster();
  nodes[0].script = () => "silence";
  // One call is taken as a whole.
  const many = client.getMany(Array.from({ length: 12_000 }, () => KEY_A), { timeoutMs: 1000 });
  assertEquals(await codeOf(world, client.put(KEY_B, "1")), "overloaded");
  assertEquals(await codeOf(world, client.getMany([KEY_B])), "overloaded");
  assertEquals(await codeOf(world, many), "unavailable");
  assertEquals(await codeOf(world, client.put(KEY_B, "1")), "no error");
  assertEquals(nodes[1].operations.length, 1);
});

Deno.test("a client with 64 MiB in flight takes no more", async () => {
  const { world, nodes, client } = await cluster();
  nodes[0].script = () => "silence";
  const value = new Uint8Array(1 << 20);
  const many = client.putMany(Array.from({ length: 64 }, () => [KEY_A, value]), { timeoutMs: 100 });
  assertEquals(await codeOf(world, client.get(KEY_B)), "overloaded");
  await assertRejects(() => world.run(many));
  assertEquals(await codeOf(world, client.get(KEY_B)), "no error");
});

Deno.test("list: the keys of all nodes in order, page by page, with after and limit", async () => {
  const { world, client } = await filled(NAMES);
  const keysOf = async (...args: Parameters<typeof client.list>) =>
    (await world.run(listed(client.list(...args)))).keys;
  const ofB = NAMES.filter((name) => name.startsWith("b:"));
  assertEquals(await keysOf(""), NAMES);
  assertEquals(await keysOf("b:"), ofB);
  assertEquals(await keysOf("b:", { after: ofB[1]!, limit: 3 }), ofB.slice(2, 5));
  assertEquals(await keysOf("b:", { after: "a" }), ofB);
  assertEquals([await keysOf("d"), await keysOf("", { limit: 0 })], [[], []]);
  assertEquals(await world.run(client.count("b:")), ofB.length);
  assertEquals(await world.run(client.deleteAll("b:")), ofB.length);
  assertEquals(await keysOf(""), NAMES.filter((name) => !name.startsWith("b:")));
});

Deno.test("list: a slot that changes its owner meanwhile is read at its new owner, each key once", async () => {
  const { world, masters, nodes: [a, b], client } = await filled(NAMES);
  const list = listed(client.list(""));
  await world.runMs(1);
  for (const [name, value] of a.values) b.values.set(name, value);
  a.listFails = () => new KvError("wrong-owner", "moved", { ringVersion: 2 });
  masters[0].offer(ringOf(2, [a.node, b.node], () => b.node), "quietly");
  assertEquals(await world.run(list), { keys: NAMES, error: undefined });
});

Deno.test("list: a slot that has no owner yet is waited for", async () => {
  const { world, masters, nodes: [a, b], client } = await filled(NAMES);
  masters[0].offer(ringOf(2, [a.node, b.node], () => undefined));
  await world.runMs(100);
  const list = listed(client.list(""));
  await world.runMs(1000);
  masters[0].offer(ringOf(3, [a.node, b.node], (slot) => slot < 7 ? a.node : b.node));
  assertEquals(await world.run(list), { keys: NAMES, error: undefined });
});

Deno.test("list: an unreadable slot fails it; with partial, the other keys come first", async () => {
  const { world, nodes, client } = await filled(NAMES);
  const bad = slotOf(NAMES[0]!);
  for (const node of nodes) {
    node.listFails = (slot) => slot === bad ? new KvError("damaged", "rot") : undefined;
  }
  for (const partial of [false, true]) {
    const { keys, error } = await world.run(listed(client.list("", { timeoutMs: 1000, partial })));
    assertEquals([error?.code, error?.message], ["damaged", `slots ${bad} could not be read: rot`]);
    assertEquals(keys, partial ? NAMES.filter((name) => slotOf(name) !== bad) : []);
  }
  assertEquals(await codeOf(world, client.count("", { timeoutMs: 1000 })), "damaged");
});

Deno.test("list: a node that does not answer is an error, and so is the end of the client", async () => {
  const { world, nodes, client } = await filled(NAMES);
  nodes[0].kill();
  const { keys, error } = await world.run(listed(client.list("", { timeoutMs: 1000, partial: true })));
  assert(error?.message.includes(`${nodes[0].node.address} does not answer (`), error?.message);
  assertEquals(keys, NAMES.filter((name) => slotOf(name) >= 7));
  const list = listed(client.list(""));
  await world.runMs(500);
  client.close();
  assertEquals((await world.run(list)).error?.message, "the client was closed");
});

Deno.test("status: of all servers known, with the error of one that is down", async () => {
  const { world, masters, nodes, client } = await cluster();
  masters[1].kill();
  const { servers: all } = await world.run(client.status());
  assertEquals(all.map(({ address, node }) => [address, node?.label]), [
    ["127.0.0.1:9666", undefined],
    ["127.0.0.1:9667", undefined],
    [nodes[0].node.address, 0],
    [nodes[1].node.address, 6],
  ]);
  assertEquals(all.map(({ reply }) => reply?.role), ["master", undefined, "data", "data"]);
  assertEquals(all.map(({ error }) => error?.code), [undefined, "unreachable", undefined, undefined]);
});

Deno.test("status: includes the waiting masters that the given master reports", async () => {
  const { world, masters, nodes } = await cluster();
  masters[0].mastersTold = masters.map(({ node }) => node.address);
  const { servers: all } = await world.run(world.client([masters[0].node.address]).status());
  const addresses = [...masters, ...nodes].map(({ node }) => node.address);
  assertEquals(all.map(({ address }) => address), addresses);
});

Deno.test("status: includes the masters that a data node reports", async () => {
  const { world, masters, nodes } = await cluster();
  const addresses = masters.map(({ node }) => node.address);
  nodes[1].mastersTold = addresses;
  const { servers: all } = await world.run(world.client([nodes[0].node.address]).status());
  assertEquals(all.map(({ reply }) => reply?.role), ["master", "master", "data", "data"]);
});

Deno.test("status: of all servers, also when the first address accepts and never answers", async () => {
  const { world, masters, nodes } = await cluster();
  masters[0].process.pause();
  const client = world.client(masters.map(({ node }) => node.address));
  const { ring, servers } = await world.run(client.status());
  assertEquals(ring?.nodes.length, 2);
  assertEquals(servers.filter(({ reply }) => reply !== undefined).map(({ address }) => address), [
    ...[masters[1], ...nodes].map(({ node }) => node.address),
  ]);
});

Deno.test("status without a ring: of the servers that were given", async () => {
  const world = new NewWorld();
  const { servers: all } = await world.run(world.client(["127.0.0.1:9666"]).status());
  assertEquals(all.map(({ address, error }) => [address, error?.code]), [["127.0.0.1:9666", "unreachable"]]);
});

Deno.test("close: rejects what is in flight and leaves nothing running", async () => {
  const { world, nodes, client } = await cluster();
  nodes[0].script = () => "silence";
  const sent = codeOf(world, client.put(KEY_A, "1"));
  const get = codeOf(world, client.get(KEY_A));
  await world.runUntil(() => nodes[0].operations.length === 2);
  const unsent = codeOf(world, client.put(KEY_A, "1"));
  client.close();
  client.close();
  assertEquals(await Promise.all([sent, get, unsent]), ["outcome-unknown", "unavailable", "unavailable"]);
  assertEquals(await codeOf(world, client.get(KEY_A)), "refused");
  assert(!(await world.scheduler.runUntil(() => false, world.scheduler.nowMs + 60_000)));
  assertEquals(await world.scheduler.step(), false, "no timer is left");
  assertEquals(world.network.links.size, 0, "no stream is left");
});

Deno.test("close before there is a ring", async () => {
  const world = new NewWorld();
  const client = world.client(["127.0.0.1:9666"]);
  const codes = [codeOf(world, client.ring()), codeOf(world, client.put("a", "1"))];
  await world.runMs(500);
  client.close();
  assertEquals(await Promise.all(codes), ["unavailable", "unavailable"]);
  await assertRejects(() => world.run(client.ring()), KvError, "the client was closed");
  assert(!(await world.scheduler.runUntil(() => false, world.scheduler.nowMs + 60_000)));
  assertEquals(await world.scheduler.step(), false);
});

Deno.test("write ids: the lowest unfinished sequence", () => {
  const ids = new WriteIds(new Uint8Array(16));
  const random = new SeededRandom(1);
  const unfinished: number[] = [];
  for (let i = 0; i < 2000; i++) {
    if (unfinished.length === 0 || random.chance(0.52)) unfinished.push(ids.take());
    else ids.finish(unfinished.splice(random.below(unfinished.length), 1)[0]!);
    const next = unfinished.length > 0 ? Math.min(...unfinished) : ids.lowestUnfinished;
    assertEquals(ids.lowestUnfinished, next);
  }
  for (const sequence of unfinished) ids.finish(sequence);
  assertEquals(ids.take(), ids.lowestUnfinished);
});

Deno.test("backoff: it restarts with a new owner, which may be about to serve", () => {
  const nothing = () => {};
  const key = new Uint8Array([1]);
  const operation = new Operation(
    OperationKind.GET,
    key,
    key,
    undefined,
    0,
    1,
    1,
    undefined,
    nothing,
    nothing,
  );
  const node = (id: string) => ({
    node: { ref: { id, incarnation: 1 }, address: "", label: 0, leaving: false },
  });
  const refusedBy = (carrier: ReturnType<typeof node>, times: number) => {
    operation.queueAt(carrier);
    for (let i = 0; i < times; i++) operation.refused(new KvError("unavailable", "not now"));
    return operation.failures;
  };
  const before = node("before");
  const after = node("after");
  assertEquals([refusedBy(before, 4), refusedBy(after, 1), refusedBy(after, 1)], [4, 1, 2]);
});

Deno.test("backoff: from 20 to 250 ms, with up to 50 % jitter", () => {
  const random = new SeededRandom(2);
  for (const [failures, fullMs] of [[1, 20], [2, 40], [4, 160], [5, 250], [60, 250]] as const) {
    const waits = Array.from({ length: 200 }, () => backoffMs(failures, random));
    assert(waits.every((ms) => fullMs / 2 <= ms && ms <= fullMs));
    assert(Math.max(...waits) - Math.min(...waits) > fullMs / 4, "jitter");
  }
});

const MASTER = "127.0.0.1:9666";

/** Every change is answered with this error; the master says that it is active. */
function callsWith(error: KvError): Servers {
  const transport = {
    call: (_to: string, { path }: { path: string }) =>
      path.endsWith("/Status")
        ? Promise.resolve({ role: "master", active: true, halted: "its ring" })
        : Promise.reject(error),
  } as unknown as Transport;
  const { ring } = new Told();
  const source = { wait: () => Promise.resolve({ ...ring, writer: MASTER }) } as unknown as RingSource;
  return new Servers({ masters: [MASTER], transport, clock: systemClock, log: () => {} }, source, 1000);
}

const CHANGES: Readonly<Record<string, (calls: Servers) => Promise<unknown>>> = {
  drain: (calls) => calls.drain(new Told().ring.nodes[0]!.ref),
  rebalance: (calls) => calls.rebalance(false),
  forceOwner: (calls) =>
    calls.forceOwner({ slots: [], node: undefined, by: "", ownerIsDead: false, acceptEmpty: false }),
  acceptRing: (calls) => calls.acceptRing(undefined),
};

for (const [name, change] of Object.entries(CHANGES)) {
  Deno.test(`${name}: without an answer it is unknown whether it was done, a refusal says that it was not`, async () => {
    for (const error of [new UnreachableError("no answer"), new KvError("unavailable", "the ring ...")]) {
      const lost = await assertRejects(() => change(callsWith(error)), KvError, error.message);
      assertEquals(lost.code, "outcome-unknown");
    }
    const refused = await assertRejects(() => change(callsWith(new KvError("refused", "no"))), KvError);
    assertEquals(refused.code, "refused");
  });
}
