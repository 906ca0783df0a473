/** Planned work waits for a node's indexes to be built, and unplanned work prefers a node that has them. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { viewOf } from "../../../core/health/cluster_view.ts";
import { healthOf } from "../../../core/health/health.ts";
import { reasonsAgainstStop } from "../../../core/health/survival.ts";
import { CatalogEntry, readCatalog, writeCatalog } from "../../../core/keyspace/redis/search/catalog.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { STALLED_MS } from "../../../core/node/search/build_watch.ts";
import { SlotIndex } from "../../../core/node/search/slot_index.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { NO_IDENTITY } from "../../../core/replication/write.ts";
import type { RunnableUnit } from "../../../core/txn/batch.ts";
import type { Machine } from "../../sim/machine.ts";
import { searchable } from "./cluster.ts";

type Node = Machine<DataNode>;

/** A cluster with an index, whose builds a test can keep from ending. */
async function staged(config: Parameters<typeof searchable>[0]) {
  const base = await searchable(config);
  const { call, repeat, search, stage, run, client, machines } = base;
  const builds = new Map<Node, "slow" | "stalled" | "failing">();
  const { advance } = SlotIndex.prototype;
  const ids = new Map(machines.map((machine) => [machine.program!.self.id, machine]));
  await call("ft.create idx SCHEMA n NUMERIC");
  await repeat(40, (i) => `hset doc:${i} n ${i}`);
  await stage.pass(6000);
  SlotIndex.prototype.advance = function (...args) {
    const build = builds.get(ids.get(this.rows.engine.nodeId)!);
    if (build === undefined || !this.isBuilding) return advance.apply(this, args);
    if (build === "failing") throw new KvError("unavailable", "a row is unreadable");
    if (build === "slow") this.rows.meter.spend(1);
    return "blocked";
  };
  const slots = () => stage.cluster.rings.ring!.slots;
  const owned = (node: Node) => slots().filter(({ owner }) => ids.get(owner!.id) === node).length;
  return {
    ...base,
    builds,
    owned,
    owner: machines.find(owned)!,
    assertSearches: async () => assertEquals(await search("* LIMIT 0 0 TIMEOUT 3000"), "40"),
    againstStop: async ({ program }: Node) =>
      reasonsAgainstStop(await run(viewOf(client)), program!.self).join(),
    async health() {
      const { ring, servers } = await run(client.status());
      return healthOf(ring, servers);
    },
    async restart(node: Node, build: "slow" | "stalled" | "failing") {
      builds.set(node, build);
      await run(node.program!.stop());
      await stage.pass(500);
      node.start();
      await stage.pass(4000);
    },
    [Symbol.dispose]: () => void (SlotIndex.prototype.advance = advance),
  };
}

for (const msn of [1, 13]) {
  Deno.test(`readiness, can-stop and the hand-over wait for a restarted node's build (${msn} slots)`, async () => {
    using cluster = await staged({ msn });
    const { owner, owned, stage } = cluster;
    const other = cluster.machines.find((each) => each !== owner)!;
    await cluster.restart(owner, "slow");
    assert(owner.ready, "the node serves keys");
    await stage.pass(STALLED_MS);
    assertEquals([owned(owner), owner.program!.hasRejoined], [0, false]);
    assertMatch(await cluster.againstStop(other), /is building its search indexes/);
    assertMatch(
      (await cluster.health()).notes.join(),
      /The build of the search index idx at .* is \d+ % done/,
    );
    await cluster.assertSearches();
    cluster.builds.clear();
    await stage.until("the node has its slots back", () => owned(owner) > 0 && owner.program!.hasRejoined);
    await stage.pass(1000);
    assertEquals(await cluster.againstStop(other), "");
  });
}

Deno.test("a drain waits for the builds of the new replicas", async () => {
  using cluster = await staged({ msn: 13, copies: 1 });
  const { owner, owned, stage } = cluster;
  for (const machine of cluster.machines) cluster.builds.set(machine, "slow");
  const before = owned(owner);
  await cluster.run(cluster.client.admin.drain(owner.program!.self));
  // A small replica comes as a log, which needs no build.
  for (const { program } of cluster.machines.filter((each) => each !== owner)) {
    for (const slot of owner.program!.ownership.owners.keys()) program!.storage.observers.replacing!(slot);
  }
  await stage.pass(8000);
  assertEquals(owned(owner), before);
  await cluster.assertSearches();
  cluster.builds.clear();
  await stage.until("the node is drained", () => owned(owner) === 0);
});

for (const build of ["stalled", "failing"] as const) {
  Deno.test(`nothing waits for a ${build} build`, async () => {
    using cluster = await staged({ msn: 13 });
    const { owner, owned, stage } = cluster;
    await cluster.restart(owner, build);
    await stage.until("the node has its slots back", () => owned(owner) > 0 && owner.program!.hasRejoined);
    if (build === "stalled") return;
    const { problems } = await cluster.health();
    assertMatch(
      problems.find(({ kind }) => kind === "indexes")!.what,
      /idx cannot be searched.*a row is unreadable/,
    );
  });
}

/** Adds a definition to the stored catalog that no command would accept. */
function storeUnreadable(machines: readonly Node[]): Promise<unknown> {
  const slot = machines[0]!.program!.indexes.catalogSlot;
  const { transactions } = machines.find(({ program }) => program!.ownership.owners.has(slot))!.program!;
  const run: RunnableUnit["run"] = (context) => {
    writeCatalog(context, [new CatalogEntry(["bad", "NONSENSE"]), ...readCatalog(context)]);
    return new Uint8Array(0);
  };
  const units = [{ keys: [], connection: 0, age: 0, stay: true, run }];
  const batch = { slot, units, caller: MEMBER, identity: NO_IDENTITY, requestHash: 1, untilMs: Infinity };
  return new Promise((done, failed) =>
    transactions.run({ ...batch, kind: "write", isAbandoned: () => false }, { done, failed })
  );
}

for (const config of [{ msn: 1 }, { msn: 13, copies: 2 }]) {
  Deno.test(`the status shows an unreadable definition until it is dropped (${config.msn} slots)`, async () => {
    using cluster = await staged(config);
    const { owner, owned, stage } = cluster;
    const problems = async () => {
      await stage.pass(6000);
      return (await cluster.health()).problems.filter(({ kind }) => kind === "indexes");
    };
    await cluster.run(storeUnreadable(cluster.machines));
    await cluster.restart(owner, "slow");
    cluster.builds.clear();
    await stage.until("the node has its slots back", () => owned(owner) > 0 && owner.program!.hasRejoined);
    const found = await problems();
    assertEquals(found.length, 1);
    assertMatch(found[0]!.what, /index bad cannot be searched at .*: its definition cannot be read/);
    assertEquals(await cluster.againstStop(owner), "");
    await cluster.assertSearches();
    assertEquals(await cluster.call("ft.dropindex bad"), "OK");
    assertEquals(await problems(), []);
  });
}

Deno.test("a cluster that starts as a whole gets ready during its builds", async () => {
  using cluster = await staged({ msn: 13 });
  const { machines, stage } = cluster;
  for (const machine of machines) {
    machine.kill("process");
    cluster.builds.set(machine, "slow");
  }
  for (const machine of machines) machine.start();
  await stage.until(
    "all are ready",
    () => machines.every(({ ready, program }) => ready && program!.hasRejoined),
  );
});

const DEPARTURES = {
  "a failover": (owner: Node) => owner.kill("power"),
  "a stop": (owner: Node) => void owner.program!.stop(),
  "stepping aside": (owner: Node) => owner.disk!.full(0),
};

for (const [name, depart] of Object.entries(DEPARTURES)) {
  Deno.test(`${name} prefers a successor with built indexes, and does not wait for one`, async () => {
    for (const unbuilt of [[0], [1], [0, 1]]) {
      using cluster = await staged({ msn: 1 });
      const { owner, owned, stage } = cluster;
      const followers = cluster.machines.filter((each) => each !== owner);
      for (const i of unbuilt) await cluster.restart(followers[i]!, "slow");
      depart(owner);
      await stage.until("the slot has moved", () => owned(owner) === 0);
      if (unbuilt.length === 2) continue;
      assertEquals(owned(followers[unbuilt[0]!]!), 0);
      await stage.pass(3000);
      await cluster.assertSearches();
    }
  });
}
