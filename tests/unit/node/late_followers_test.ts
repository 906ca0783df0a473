/** Owners whose leases arrive expired. The master is down, so that no follower leaves an in-sync set. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { StreamCut } from "../../../core/node/stream_cut.ts";
import type { Transactions } from "../../../core/txn/transactions.ts";
import { findCut } from "../../../core/client/snapshot/cut.ts";
import { databases, kv } from "../../../core/rpc/messages.ts";
import { textOf } from "../fixtures/bytes.ts";
import { frontEndOnCluster } from "../frontend/cluster_world.ts";
import { TestClient } from "../frontend/front_world.ts";
import { ThreeReplicas } from "./three_replicas.ts";

const LATE_MS = 700;

async function masterless(config: Parameters<typeof frontEndOnCluster>[0]) {
  const base = await frontEndOnCluster(config);
  const { stage, client, run } = base;
  const { nodes, masters } = stage.cluster;
  const redis = (command: string) =>
    new Promise<string>((resolve) => {
      const connection = base.attach(new TestClient("b:1"));
      connection.write = (bytes) => {
        resolve(textOf(bytes).replaceAll(/[*$]\d+\r\n/g, "").replaceAll("\r\n", " ").trim());
        return true;
      };
      void connection.ask(command);
    });
  await run(redis("FT.CREATE index PREFIX 1 doc SCHEMA tag TAG"));
  await run(redis("HSET doc tag red"));
  await run(client.putMany([["a", "1"], ["b", "2"], ["c", "3"]]));
  await run(redis("FT.SEARCH index *"));
  await stage.pass(1000);
  for (const master of masters) master.kill("power");
  const owners = nodes.flatMap(({ program }) => [...program!.ownership.owners.values()]);
  const links = nodes.flatMap((from) =>
    nodes.filter((to) => to !== from).map((to) => [from.name, to.name] as const)
  );
  return { ...base, redis, owners, links };
}

type World = Awaited<ReturnType<typeof masterless>>;

/** Starts an operation of each kind that logs no record. Each comes with its right result. */
function unlogged(
  { client, redis, transport, ownerAddress, stage }: World,
): [string, Promise<unknown>, unknown][] {
  const commands = Object.entries({
    "GET a": "1",
    "MGET a b c": "1 2 3",
    "SETNX b 5": ":0",
    "DBSIZE": ":4",
    "SCAN 0 MATCH a COUNT 1000": "0 a",
    "FT.SEARCH index @tag:{red} NOCONTENT": ":1 doc",
    "CLIENT TRACKING ON BCAST": "+OK",
  });
  const dumped = new Promise((resolve, closed) =>
    transport.stream(ownerAddress("a"), kv.dump, {
      message: ({ entries }) => resolve(entries.length > 0),
      closed,
    }).send({ slots: [stage.cluster.slotOf("a")], keysOnly: true })
  );
  return [
    ["get", client.get("a").then((found) => textOf(found!.value)), "1"],
    ["delete", client.delete("absent").then(({ outcome }) => outcome), "not-found"],
    ["count", client.count("a"), 1],
    ["watch", client.watch("a").next().then(({ done }) => done), false],
    ["dump", dumped, true],
    ...commands.map((
      [command, reply],
    ): [string, Promise<string>, string] => [command, redis(command), reply]),
  ];
}

/**
 * Lets the owner's replies keep coming, but all to heartbeats from long ago. So it may have a successor. Returns a
 * function that ends this.
 */
function withholdConfirmations(owner: World["owners"][number]): () => void {
  const leaseRenewed = owner.leaseRenewed.bind(owner);
  const confirmedBy = owner.confirmedBy.bind(owner);
  owner.inSync.voidLeases();
  owner.leaseRenewed = (follower) => leaseRenewed(follower, 0, 0);
  owner.confirmedBy = (follower) => confirmedBy(follower, follower.confirmedAsks);
  return () => Object.assign(owner, { leaseRenewed, confirmedBy });
}

for (const [layout, config] of Object.entries({ "one slot": { msn: 1 }, "many slots": {} })) {
  Deno.test(`late followers, ${layout}: all operations succeed without a lease, and the nodes stay ready`, async () => {
    const world = await masterless(config);
    const { stage, run, redis, client, owners, links } = world;
    const { network, nodes, violations } = stage.cluster;
    for (const [from, to] of links) if (to === nodes.at(-1)!.name) network.slow(from, to, LATE_MS);
    await stage.pass(5000);
    assert(owners.every(({ hasLease }) => !hasLease));
    for (const [name, result, expected] of unlogged(world)) assertEquals(await run(result), expected, name);
    await run(client.put("brief", "1", { ttlMs: 100 }));
    assertEquals(await run(client.get("brief")), undefined);
    assertEquals(await run(redis("MSET a 4 b 5 c 6")), "+OK");
    assertEquals(await run(redis("MGET c b a")), "6 5 4");
    assert(nodes.every(({ program }) => program!.isReady));
    assertEquals(violations, []);
  });

  Deno.test(`late followers, ${layout}: nothing is answered before it is confirmed`, async () => {
    const world = await masterless(config);
    const { stage, owners } = world;
    owners.forEach(withholdConfirmations);
    const answered: string[] = [];
    for (const [name, result] of unlogged(world)) result.then(() => answered.push(name), () => {});
    const { program, clock } = stage.cluster.nodes[0]!;
    const transactions = { of: () => ({ isDelivered: true }) } as unknown as Transactions;
    const parts = { engine: program!.storage, ownership: program!.ownership, transactions, clock: clock! };
    const cut = new StreamCut(parts, owners[0]!, 1, () => {});
    await stage.pass(250);
    assert(owners.every(({ canServe }) => canServe));
    assertEquals([answered, cut.note], [[], undefined]);
  });
}

Deno.test("late followers: a search is confirmed at the slots of its documents", async () => {
  const { stage, owners, redis } = await masterless({});
  withholdConfirmations(owners.find(({ slot }) => slot === stage.cluster.slotOf("doc"))!);
  let reply: string | undefined;
  void redis("FT.SEARCH index * NOCONTENT").then((text) => reply = text);
  await stage.pass(250);
  assertEquals(reply, undefined);
});

Deno.test("late followers: the definitions of the indexes are confirmed", async () => {
  const { stage, owners, transport } = await masterless({ msn: 1 });
  const { address } = stage.cluster.nodes[0]!.program!;
  withholdConfirmations(owners[0]!);
  let isAnswered = false;
  transport.call(address, databases.indexes, {}, 1000).then(() => isAnswered = true, () => {});
  await stage.pass(250);
  assertEquals(isAnswered, false);
});

Deno.test("late followers: a cut of many slots waits for its confirmation, even for over a second", async () => {
  const { stage, run, owners } = await masterless({});
  const { clients, rings } = stage.cluster;
  const resume = withholdConfirmations(owners[0]!);
  let hasEnded = false;
  const cut = findCut(clients[0]!.world!, rings.ring!, 100, true);
  cut.then(() => hasEnded = true, () => hasEnded = true);
  await stage.pass(1500);
  assertEquals(hasEnded, false);
  resume();
  assertEquals((await run(cut)).positions.length, owners.length);
});

Deno.test("late followers: an owner that hears nothing refuses reads and writes", async () => {
  const { stage, run, client, owners: [owner], links } = await masterless({ msn: 1 });
  for (const [from, to] of links) stage.cluster.network.cut(from, to);
  await stage.pass(1000);
  const { lastLsn } = owner!;
  await assertRejects(() => run(client.get("a")), Error, "waits for a lease");
  await assertRejects(() => run(client.put("a", "2")), Error, "waits for a lease");
  assertEquals(owner!.lastLsn, lastLsn);
});

for (const lost of ["owner", "prompt follower"]) {
  Deno.test(`late followers: writes go on with a late replica after the ${lost} has died`, async () => {
    const three = await ThreeReplicas.start({ minInSync: 2 });
    const { stage, nodes: [owner, prompt, late] } = three;
    for (const { name } of [owner, prompt]) stage.cluster.network.slow(name, late.name, LATE_MS);
    await stage.pass(10_000);
    (lost === "owner" ? owner : prompt).kill("process");
    await stage.pass(10_000);
    await stage.put("later", "2");
    assertEquals([await three.valueOf("early"), await three.valueOf("later")], ["1", "2"]);
    assertEquals(stage.cluster.violations, []);
  });
}

for (const minInSync of [1, 2]) {
  Deno.test(`late followers: a straggler rejoins as soon as another stops, with minInSync ${minInSync}`, async () => {
    const three = await ThreeReplicas.start({ minInSync });
    const { stage, nodes: [owner, prompt, late] } = three;
    for (const { name } of [owner, prompt]) stage.cluster.network.slow(name, late.name, LATE_MS);
    await stage.pass(15_000);
    assertEquals(three.ring.slots[0]!.isr.length, 2);
    prompt.restartAfterMs = 3_600_000;
    void prompt.program!.stop();
    for (let ms = 0; ms < 5000; ms += 20) {
      await stage.pass(20);
      const refusal = owner.program!.ownership.ownerAt(0).writeRefusal();
      assertEquals(refusal?.message, undefined);
      assert(three.ring.slots[0]!.isr.length >= 2, `only the owner is in sync after ${ms} ms`);
    }
    assertEquals([prompt.alive, stage.cluster.violations], [false, []]);
  });
}
