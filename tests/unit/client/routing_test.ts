import { assert, assertEquals, assertNotEquals, assertRejects, assertThrows, fail } from "@std/assert";
import { bindRouting, RingKeeper } from "../../../core/cluster/rings.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { OLDEST_LEVEL } from "../../../core/ring/features.ts";
import { OperationKind, Outcome } from "../../../proto/gen/kv/v1/kv.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { cluster, KEY_A, KEY_B, keysIn, ringOf, text, World } from "./world.ts";

Deno.test("operations of one turn travel as one message to each owner", async () => {
  const { world, nodes, client } = await cluster();
  const entries = [...keysIn(0, 6, 50), ...keysIn(7, 12, 30)].map((key) => [key, `value of ${key}`] as const);
  const results = await world.run(client.putMany(entries));
  assertEquals(results.map(({ outcome }) => outcome), entries.map(() => "created"));
  assertEquals(nodes[0].batches.map(({ operations }) => operations.length), [50]);
  assertEquals(nodes[1].batches.map(({ operations }) => operations.length), [30]);

  const found = await world.run(client.getMany([...entries.map(([key]) => key), "missing"]));
  assertEquals(found.map((each) => each && text(each.value)), [
    ...entries.map(([, value]) => value),
    undefined,
  ]);
  assertEquals(nodes[0].batches.length + nodes[1].batches.length, 4);
  assertEquals(nodes[0].streams, 1);
});

Deno.test("a few operations behind many in flight share a message", async () => {
  const { world, nodes: [a], client } = await cluster();
  await world.run(client.get(KEY_A));
  a.script = () => "silence";
  const gets: Promise<unknown>[] = [];
  for (let i = 0; i < 9; i++) {
    gets.push(client.get(KEY_A, { timeoutMs: 100 }));
    await world.runMs(0.1);
  }
  await world.run(Promise.allSettled(gets));
  assertEquals(a.batches.slice(1).map(({ operations }) => operations.length), [1, 1, 1, 2, 3, 1]);
});

Deno.test("a client is connected to the nodes that it has needed, and to no others", async () => {
  const { world, nodes: [a, b], client } = await cluster();
  await world.run(client.get(KEY_A));
  await world.runMs(60_000);
  assertEquals([a.streams, b.streams], [1, 0]);
  await world.run(client.get(KEY_B));
  assertEquals([a.streams, b.streams], [1, 1]);
});

Deno.test("a client that loses an owner connects to the other replicas before one of them takes over", async () => {
  const { world, masters, nodes: [a, b], client } = await cluster();
  const { slots, ...rest } = ringOf(2, [a.node, b.node], () => a.node);
  masters[0].offer({ ...rest, slots: slots.map((slot) => ({ ...slot, isr: [a.node.ref, b.node.ref] })) });
  await world.runMs(100);
  a.script = () => "silence";
  const put = client.put(KEY_A, "1");
  await world.runUntil(() => a.operations.length === 1);
  assertEquals(b.streams, 0);
  a.kill();
  await world.runMs(100);
  assertEquals([b.streams, b.operations.length], [1, 0]);
  masters[0].offer(ringOf(3, [b.node], () => b.node));
  assertEquals((await world.run(put)).outcome, "created");
  assertEquals(b.streams, 1);
});

Deno.test("a message stays below 1 MiB, but for one larger operation", async () => {
  const { world, nodes, client } = await cluster();
  const keys = keysIn(0, 6, 6);
  const sizes = [400_000, 400_000, 400_000, 2_000_000, 100, 400_000];
  await world.run(client.putMany(keys.map((key, i) => [key, new Uint8Array(sizes[i]!)])));
  const sent = nodes[0].batches.map(({ operations }) => operations.map(({ value }) => value.length));
  assertEquals(sent, [[400_000, 400_000], [400_000], [2_000_000], [100, 400_000]]);
});

Deno.test("nothing is sent between a full transport and its drained", async () => {
  const { world, nodes, client } = await cluster();
  await world.run(client.get(KEY_A));
  world.network.settings.backPressure = 1;
  world.network.settings.latencyMsMin = 5;
  const first = client.put(KEY_A, "1");
  await world.runMs(0);
  const others: Promise<unknown>[] = [];
  for (let i = 0; i < 4; i++) {
    others.push(client.get(KEY_A));
    await world.runMs(0.5);
  }
  await world.run(Promise.all([first, ...others]));
  assertEquals(nodes[0].batches.map(({ operations }) => operations.length), [1, 1, 4]);
});

Deno.test("an operation queued behind 1024 in flight was never sent, so its outcome is known", async () => {
  const { world, nodes, client } = await cluster();
  nodes[0].script = () => "silence";
  const puts = Array.from({ length: 1500 }, () => client.put(KEY_A, "1", { timeoutMs: 100 }));
  const ends = await world.run(Promise.allSettled(puts));
  const codes = ends.map((end) => end.status === "rejected" && (end.reason as KvError).code);
  assertEquals(codes.filter((code) => code === "outcome-unknown").length, 1024);
  assertEquals(codes.filter((code) => code === "unavailable").length, 476);
  assertEquals(nodes[0].operations.length, 1024);
  assert(nodes[0].operations.every(({ timeLeftMs }) => timeLeftMs > 0 && timeLeftMs <= 100));
});

Deno.test("operations beyond the in-flight limit follow as replies arrive", async () => {
  const { world, nodes, client } = await cluster();
  const results = await world.run(client.putMany(Array.from({ length: 5000 }, () => [KEY_A, "1"])));
  assertEquals([results.length, nodes[0].operations.length], [5000, 5000]);
});

Deno.test("wrong owner: waits for the ring that the refusal names, then asks the new owner", async () => {
  const { world, masters, nodes, client } = await cluster();
  const [a, b] = nodes;
  const newer = ringOf(2, [a.node, b.node], () => b.node);
  // No stream brings the new ring: it must be asked for.
  for (const each of [...masters, ...nodes]) each.offer(newer, "quietly");
  a.script = () => new KvError("wrong-owner", "not mine", { ringVersion: 2 });
  const result = await world.run(client.put(KEY_A, "1"));
  assertEquals(result.outcome, "created");
  assertEquals(a.operations.length, 1);
  assertEquals(b.operations.map(({ sequence, retry }) => ({ sequence, retry })), [{
    sequence: 1,
    retry: false,
  }]);
  assertEquals((await client.ring()).version, 2);
});

Deno.test("a get by an old ring asks the former owner alone, and rejects if that refuses or dies", async () => {
  const { world, nodes: [a, b], client } = await cluster();
  await world.run(client.put(KEY_A, "1"));
  const ring = await client.ring();
  for (const each of [a, b]) each.offer(ringOf(2, [a.node, b.node], () => b.node));
  assertEquals(text((await world.run(client.get(KEY_A, { ring })))?.value), "1");
  a.script = () => new KvError("wrong-owner", "not mine", { ringVersion: 2 });
  await assertRejects(() => world.run(client.get(KEY_A, { ring })), KvError, "not mine");
  a.kill();
  await assertRejects(() => world.run(client.get(KEY_A, { ring })), KvError);
  assertEquals(b.operations.length, 0);
});

Deno.test("wrong owner while no master is up: the node that refused has the ring", async () => {
  const { world, masters, nodes, client } = await cluster();
  const [a, b] = nodes;
  for (const master of masters) master.kill();
  await world.runMs(3000);
  a.offer(ringOf(2, [a.node, b.node], () => b.node), "quietly");
  a.script = () => new KvError("wrong-owner", "not mine", { ringVersion: 2 });
  assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");
  assertEquals(text(b.values.get(KEY_A)?.value), "1");
});

Deno.test("wrong owner while the master's ring is old: the node that refused has the new one", async () => {
  const { world, nodes, client } = await cluster();
  const [a, b] = nodes;
  a.offer(ringOf(2, [a.node, b.node], () => b.node), "quietly");
  a.script = () => new KvError("wrong-owner", "not mine", { ringVersion: 2 });
  assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");
  assertEquals(a.operations.length, 1);
});

Deno.test("wrong owner by a node that lags behind: tries again until it has caught up", async () => {
  const { world, nodes, client } = await cluster();
  let refusals = 0;
  nodes[0].script = () =>
    ++refusals <= 3 ? new KvError("wrong-owner", "not yet mine", { ringVersion: 0 }) : undefined;
  assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");
  assertEquals(nodes[0].operations.map(({ sequence }) => sequence), [1, 1, 1, 1]);
});

Deno.test("a new ring takes operations in flight to the new owner; the old one's late replies do no harm", async () => {
  const { world, masters, nodes, client } = await cluster();
  const [a, b] = nodes;
  a.script = () => "silence";
  const put = client.put(KEY_A, "1");
  const get = client.get(KEY_A);
  await world.runUntil(() => a.operations.length === 2);
  b.values.set(KEY_A, { value: new Uint8Array([7]), version: 9 });
  masters[0].offer(ringOf(2, [a.node, b.node], () => b.node));
  assertEquals((await world.run(put)).outcome, "updated");
  assertEquals(text((await world.run(get))?.value), "1");
  assertEquals(
    b.operations.map(({ kind, sequence, retry }) => ({ kind, sequence, retry })),
    [
      { kind: OperationKind.PUT, sequence: 1, retry: true },
      { kind: OperationKind.GET, sequence: 0, retry: false },
    ],
  );
});

Deno.test("the stream to a node that has left the ring is closed", async () => {
  const { world, masters, nodes, client } = await cluster();
  const [a, b] = nodes;
  await world.run(client.putMany([[KEY_A, "1"], [KEY_B, "1"]]));
  masters[0].offer(ringOf(2, [b.node], () => b.node));
  await world.runMs(100);
  assertEquals([a.openStreams, b.openStreams], [0, 1]);
});

Deno.test("another incarnation of the same node is another owner", async () => {
  const { world, masters, nodes, client } = await cluster();
  const [a, b] = nodes;
  a.script = () => "silence";
  const put = client.put(KEY_A, "1");
  await world.runUntil(() => a.operations.length === 1);
  a.script = () => undefined;
  const again = { ...a.node, ref: { ...a.node.ref, incarnation: 2 } };
  masters[0].offer(ringOf(2, [again, b.node], (slot) => slot < 7 ? again : b.node));
  assertEquals((await world.run(put)).outcome, "created");
  assertEquals(a.operations.map(({ sequence, retry }) => ({ sequence, retry })), [
    { sequence: 1, retry: false },
    { sequence: 1, retry: true },
  ]);
});

Deno.test("a broken stream: its operations are retried, with the same client id and sequence", async () => {
  const { world, nodes, client } = await cluster();
  const node = nodes[0];
  node.script = ({ sequence, retry }) => sequence > 0 && !retry ? "break" : undefined;
  const results = await world.run(
    Promise.all([client.put(KEY_A, "1"), client.put(KEY_A, "2"), client.get(KEY_A)]),
  );
  assertEquals(text(results[2]?.value), "2");
  const [first, second] = node.batches;
  assertEquals(first!.operations.map(({ sequence, retry }) => [sequence, retry]), [
    [1, false],
    [2, false],
    [0, false],
  ]);
  assertEquals(second!.operations.map(({ sequence, retry }) => [sequence, retry]), [
    [1, true],
    [2, true],
    [0, false],
  ]);
  assertEquals(second!.clientId, first!.clientId);
  assertEquals(second!.clientId.length, 16);
  assertEquals(second!.lowestUnfinished, 1);
  await world.run(client.put(KEY_A, "3"));
  assertEquals(node.batches.at(-1)!.lowestUnfinished, 3);
});

Deno.test("a node that owes replies and answers no ping: the stream is given up, and its operations are retried", async () => {
  const { world, nodes, client } = await cluster();
  const node = nodes[0];
  await world.run(client.get(KEY_A));
  const put = client.put(KEY_A, "1", { timeoutMs: 20_000 });
  await world.runMs(0);
  node.process.pause();
  await world.runMs(3000);
  node.process.resume();
  // What was in flight arrives twice; the owner must recognize the retry.
  await world.run(put);
  assertEquals(node.streams, 2);
  assertEquals(node.operations.filter(({ sequence }) => sequence === 1).map(({ retry }) => retry), [
    false,
    true,
  ]);
});

Deno.test("a node that owes replies and answers pings is waited for", async () => {
  const { world, nodes, client } = await cluster();
  const node = nodes[0];
  node.script = () => "silence";
  const get = client.get(KEY_A, { timeoutMs: 4000 });
  await assertRejects(
    () => world.run(get),
    KvError,
    "after 4000 ms: 127.0.0.1:7001 does not answer",
  );
  assertEquals(node.operations.length, 1);
  assertEquals(node.streams, 1);
  assert(node.pings >= 4);
});

Deno.test("another node at the owner's address gets nothing", async () => {
  const { world, nodes, client } = await cluster();
  const [a, b] = nodes;
  a.kill();
  const stranger = b;
  Object.assign(stranger, { node: { ...b.node, address: a.node.address } });
  await stranger.start();
  const put = client.put(KEY_A, "1");
  await assertRejects(
    () => world.run(put),
    KvError,
    `${a.node.address} does not answer (another node has its address now)`,
  );
  assertEquals(stranger.operations.length, 0);
});

Deno.test("an unavailable slot does not hold up the others", async () => {
  const { world, nodes, client } = await cluster();
  nodes[0].script = () => "unavailable";
  const stuck = client.put(KEY_A, "1", { timeoutMs: 2000 });
  await world.run(client.put(KEY_B, "1"));
  assertEquals((await world.run(client.get(KEY_B)))?.version, 1);
  const error = await assertRejects(() => world.run(stuck), KvError, "scripted unavailable");
  assertEquals(error.code, "unavailable");
  assert(nodes[0].operations.length > 5, "retried with backoff");
});

Deno.test("a forgotten client goes on under a new id", async () => {
  const { world, nodes, client } = await cluster();
  await world.run(client.put(KEY_A, "1"));
  const forgotten = text(nodes[0].batches[0]!.clientId);
  nodes[0].script = (_, { clientId }) => text(clientId) === forgotten ? "client-forgotten" : undefined;
  const results = await world.run(client.putMany([[KEY_A, "2"], [KEY_A, "3"]]));
  assertEquals(results.map(({ outcome }) => outcome), ["updated", "updated"]);
  const last = nodes[0].batches.at(-1)!;
  assertNotEquals(text(last.clientId), forgotten);
  assertEquals(last.operations.map(({ sequence, retry }) => [sequence, retry]), [[1, false], [2, false]]);
  assertEquals(last.lowestUnfinished, 1);
});

Deno.test("a message carries the writes of one client id", async () => {
  const { world, nodes, client } = await cluster();
  const node = nodes[0];
  await world.run(client.put(KEY_A, "0"));
  const old = text(node.batches[0]!.clientId);
  // Of two writes one goes on under a new id; then the stream breaks, and both are sent again in one turn.
  node.script = ({ kind, value }, { clientId }) => {
    if (kind === OperationKind.GET) return "break";
    return text(value) === "2" && text(clientId) === old ? "client-forgotten" : "silence";
  };
  const puts = client.putMany([[KEY_A, "1"], [KEY_A, "2"]]);
  await world.runUntil(() => node.operations.length === 4);
  const get = client.get(KEY_A);
  await world.runUntil(() => node.operations.length === 5);
  node.script = () => undefined;
  const before = node.batches.length;
  assertEquals((await world.run(puts)).map(({ outcome }) => outcome), ["updated", "updated"]);
  await world.run(get);
  const ids = node.batches.slice(before).flatMap(({ clientId, operations }) =>
    operations.filter(({ sequence }) => sequence > 0)
      .map(({ value, retry }) => [text(value), text(clientId) === old, retry])
  );
  assertEquals(ids, [["1", true, true], ["2", false, true]]);
});

Deno.test("a reply that cannot be understood is no success", async () => {
  const { world, nodes, client } = await cluster();
  nodes[0].script = () => ({ outcome: Outcome.OUTCOME_UNSPECIFIED });
  const error = await assertRejects(
    () => world.run(client.put(KEY_A, "1")),
    KvError,
    "outcome 0 is unknown to this client",
  );
  assertEquals(error.code, "outcome-unknown");
});

Deno.test("the ring comes by the stream of a master", async () => {
  const { world, masters, nodes, ring, client } = await cluster();
  assertEquals(await client.ring(), ring);
  const newer = ringOf(2, [nodes[0].node, nodes[1].node], () => nodes[1].node);
  masters[0].offer(newer);
  await world.runMs(100);
  assertEquals(await client.ring(), newer);
});

Deno.test("a lower or equal version is ignored", async () => {
  const { world, masters, nodes, client } = await cluster();
  const pair = [nodes[0].node, nodes[1].node];
  const newer = ringOf(3, pair, () => pair[1]);
  masters[0].offer(newer);
  masters[0].offer(ringOf(2, pair, () => pair[0]));
  masters[0].offer(ringOf(3, pair, () => pair[0]));
  await world.runMs(100);
  assertEquals(await client.ring(), newer);
});

Deno.test("a server is pinged once: from then on its stream shows that it is alive", async () => {
  const world = new World();
  const process = new SimProcess(world.scheduler, "server");
  const clock = new SimClock(process, new SeededRandom("clock"));
  const rings = new RingKeeper();
  rings.offer(ringOf(1, [], () => undefined));
  for (const role of ["master", "data"]) {
    let pings = 0;
    const ping = () => {
      pings++;
      return { role, active: true, ringVersion: 1, node: undefined };
    };
    const status = () => fail("nobody asks for it");
    const address = `${role}:1`;
    await world.transport(process).listen(
      address,
      (services) => bindRouting(services, rings, clock, { ping, status }),
    );
    const client = world.client([address]);
    await world.run(client.ring());
    await world.runMs(60_000);
    assertEquals(pings, 1, role);
  }
});

for (const how of ["killed", "paused", "cut off"] as const) {
  Deno.test(`the master is ${how}: the client switches to the next one, and no operation fails`, async () => {
    const { world, masters, nodes, client } = await cluster();
    // An open stream does not reveal a paused or unreachable master within this test: the pings must.
    world.network.settings.keepaliveMs = 600_000;
    if (how === "killed") masters[0].kill();
    if (how === "paused") masters[0].process.pause();
    if (how === "cut off") world.network.cut("m1", "client0");
    assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");
    await world.runUntil(() => masters[1].pings > 0);
    const newer = ringOf(2, [nodes[0].node, nodes[1].node], () => nodes[1].node);
    masters[1].offer(newer);
    await world.runMs(100);
    assertEquals((await client.ring()).version, 2);
    assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");
    assert(
      world.logged.some((line) =>
        line.startsWith("debug following another server") && line.includes("127.0.0.1:9667")
      ),
    );
  });
}

Deno.test("no master is up: operations go on, data nodes bring the ring, and the first master back is followed", async () => {
  const { world, masters, nodes, client } = await cluster();
  for (const master of masters) master.kill();
  for (let i = 0; i < 20; i++) {
    await world.run(client.putMany([[KEY_A, `${i}`], [KEY_B, `${i}`]]));
    await world.runMs(200);
  }
  nodes[0].offer(ringOf(2, [nodes[0].node, nodes[1].node], () => nodes[1].node));
  await world.runMs(100);
  assertEquals((await client.ring()).version, 2);

  await masters[1].restart();
  const before = masters[1].watches;
  await world.runMs(5000);
  assertEquals(masters[1].watches - before, 1);
  masters[1].offer(ringOf(3, [nodes[0].node, nodes[1].node], () => nodes[0].node));
  await world.runMs(100);
  assertEquals((await client.ring()).version, 3);
  assertEquals(text((await world.run(client.get(KEY_A)))?.value), "19");
});

Deno.test("all servers are down for a while: the ring known stays in use", async () => {
  const { world, masters, nodes, client } = await cluster();
  for (const server of [...masters, ...nodes]) server.kill();
  await world.runMs(20_000);
  await nodes[1].restart();
  assertEquals((await world.run(client.put(KEY_B, "1"))).outcome, "created");
});

Deno.test("a new client: of the addresses only a data node answers", async () => {
  const { world, masters, nodes, ring } = await cluster();
  for (const master of masters) master.kill();
  const [m1, m2] = masters.map(({ node }) => node.address);
  const client = world.client([m1!, m2!, nodes[1].node.address]);
  assertEquals(await world.run(client.ring()), ring);
  assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");

  const onlyNode = world.client([nodes[0].node.address]);
  assertEquals(text((await world.run(onlyNode.get(KEY_A)))?.value), "1");
});

Deno.test("a new client: where nothing listens a call fails at once, and works when a server has come", async () => {
  const { world, masters } = await cluster();
  for (const master of masters) master.kill();
  const client = world.client(masters.map(({ node }) => node.address));
  for (let i = 0; i < 3; i++) {
    const startMs = world.scheduler.nowMs;
    for (const call of [() => client.ring(), () => client.put(KEY_A, "1")]) {
      const error = await assertRejects(() => world.run<unknown>(call()), KvError);
      assertEquals(
        [error.code, error.message],
        [
          "unavailable",
          "no server answers at 127.0.0.1:9666, 127.0.0.1:9667 (connection refused). " +
          "Start kv server or kv up, or give another address",
        ],
      );
    }
    assert(world.scheduler.nowMs - startMs < 600, `${world.scheduler.nowMs - startMs} ms`);
  }
  await masters[1].restart();
  await world.runMs(300);
  assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");
});

Deno.test("a new client: a silent network may pass, so a call takes its time", async () => {
  const { world, masters } = await cluster();
  for (const { process } of masters) world.network.cut(process.name, "client1");
  const client = world.client(masters.map(({ node }) => node.address), { timeoutMs: 800 });
  const startMs = world.scheduler.nowMs;
  const error = await assertRejects(
    () => world.run(client.put(KEY_A, "1")),
    KvError,
    "no server answers at ",
  );
  assertEquals(error.code, "unavailable");
  assert(world.scheduler.nowMs - startMs >= 800);
  world.network.healAll();
  assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");
});

Deno.test("operations wait for the first ring, and for the first owner of their slot", async () => {
  const { world, masters, nodes } = await cluster();
  const a = nodes[0].node;
  const b = nodes[1].node;
  for (const master of masters) master.ring = undefined;
  const client = world.client([masters[0].node.address]);
  const put = client.put(KEY_A, "1");
  await world.runMs(1000);
  masters[0].offer(ringOf(1, [], () => undefined));
  await world.runMs(1000);
  masters[0].offer(ringOf(2, [a, b], () => a));
  assertEquals((await world.run(put)).outcome, "created");

  masters[0].offer(ringOf(3, [a, b], () => undefined));
  await world.runMs(100);
  await assertRejects(
    () => world.run(client.put(KEY_A, "1")),
    KvError,
    "no data node has joined the cluster yet",
  );
});

Deno.test("the ring of another cluster is refused", async () => {
  const { world, masters, nodes, client } = await cluster();
  const a = nodes[0].node;
  const b = nodes[1].node;
  masters[0].offer(ringOf(9, [a, b], () => a, "another"));
  await world.runMs(1000);
  assertEquals((await client.ring()).version, 1);
  assert(masters[1].pings > 0, "the other master is followed");
  assert(world.logged.some((line) => line.includes("belongs to another cluster")));
});

Deno.test("a cluster that was replaced: the calls say so, and one line of the log", async () => {
  const { world, masters, nodes, client } = await cluster();
  const a = nodes[0].node;
  const b = nodes[1].node;
  for (const master of masters) master.offer(ringOf(5, [a, b], () => a));
  await world.runMs(100);
  for (const server of [...masters, ...nodes]) server.kill();
  for (const master of masters) {
    await master.restart();
    master.versionTold = 2;
    master.offer(ringOf(2, [a, b], () => a, "another"));
  }
  const words = "belongs to another cluster, another. To use that, connect again";
  await assertRejects(() => world.run(client.put(KEY_A, "1")), KvError, words);
  assertEquals((await client.ring()).version, 5);
  assertEquals(world.logged.filter((line) => line.startsWith("warn")).length, 1);
  await assertRejects(() => world.run(client.watch(KEY_A).next()), KvError, words);
});

Deno.test("a live master without a newer ring: a stuck client asks other servers", async () => {
  const { world, masters, nodes: [a, b], client } = await cluster();
  a.kill();
  for (const server of [masters[1], b]) {
    server.versionTold = 2;
    server.offer(ringOf(2, [b.node], () => b.node));
  }
  assertEquals((await world.run(client.put(KEY_A, "1"))).outcome, "created");
});

Deno.test("a blank ring gives way to the one that a given server has in its place, not to that of a node", async () => {
  const { world, masters, nodes } = await cluster();
  const a = nodes[0].node;
  const b = nodes[1].node;
  const blank = ringOf(1, [a, b], () => undefined);
  const another = ringOf(9, [a, b], () => a, "another");
  for (const master of masters) master.ring = undefined;
  const [client, other] = masters.map(({ node }) => world.client([node.address]));
  for (const master of masters) master.offer(blank);
  for (const each of [client!, other!]) assertEquals(await world.run(each.ring()), blank);

  masters[1].offer(another);
  await world.runMs(100);
  assertEquals(await other!.ring(), another);
  masters[0].kill();
  for (const node of nodes) node.offer(another);
  await world.runUntil(() => nodes.every(({ watches }) => watches > 3));
  assertEquals(await client!.ring(), blank);
});

Deno.test("masters that answer pings but have no ring yet are asked at a moderate rate", async () => {
  const { world, masters } = await cluster();
  for (const master of masters) master.watchFails = new KvError("unavailable", "no ring yet");
  const before = masters[0].watches;
  const client = world.client(masters.map(({ node }) => node.address));
  await world.runMs(5000);
  const watches = masters[0].watches - before;
  assert(watches > 10 && watches < 100, `${watches} in 5 s`);
  for (const master of masters) master.watchFails = undefined;
  assertEquals((await world.run(client.ring())).version, 1);
});

Deno.test("a client needs an address", () => {
  assertThrows(() => new World().client([]), KvError, "no address was given");
});

Deno.test("a client refuses a ring below the oldest level, and names the way out", async () => {
  const { world, masters: [master], ring } = await cluster();
  master.offer({ ...ring, level: OLDEST_LEVEL - 1 }, "quietly");
  const client = world.client([master.node.address]);
  await assertRejects(() => world.run(client.get(KEY_A)), KvError, "start the new ones on the same data");
  master.offer({ ...ring, level: OLDEST_LEVEL });
  assertEquals(await world.run(client.get(KEY_A)), undefined);
});
