/** Faults that a server survives reach its log, its metrics and the verdict, and looking at a server never ends it. */

import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { healthOf, PROBLEM_KINDS } from "../../../core/health/health.ts";
import { Bug, known, looking } from "../../../core/platform/assert.ts";
import { textOf } from "../../../core/platform/metrics.ts";
import type { Log } from "../../../core/platform/ports.ts";
import { TROUBLE_TYPES, type TroubleName } from "../../../core/platform/trouble_types.ts";
import { Trouble, troublesMetric, troublesOf } from "../../../core/platform/troubles.ts";
import { Cluster } from "../../sim/cluster.ts";
import { Onlooker } from "../../sim/onlooker.ts";
import { Fleet } from "../../sim/peers/fleet.ts";
import { quietPlan } from "../../sim/plan.ts";
import { addressOf, Scene } from "../../sim/verdict/scene.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { TestClock } from "../fixtures/clock.ts";
import { refusedCertificate } from "../../../core/rpc/errors.ts";

function newWorld() {
  const lines: string[] = [];
  const log: Log = (level, message, fields) =>
    lines.push(`${level} ${message}: ${fields?.reason ?? fields?.trouble}`);
  const clock = new TestClock();
  return {
    clock,
    log,
    lines,
    lasting: () => troublesOf(clock).map(({ name, cause }) => `${name}: ${cause}`),
  };
}

async function start(standbys: number, config = {}) {
  const scene = await Scene.start({ masters: 1, dataNodes: 1, standbys, config }, new SeededRandom(1));
  const { cluster } = scene;
  const { client } = cluster.clients[0]!.program!;
  return {
    scene,
    cluster,
    client,
    node: cluster.dataNodes[0]!,
    health: () => scene.run(scene.prober.health()),
  };
}

Deno.test("troubles: a fault is logged once for each cause, and counts while it lasts", () => {
  const world = newWorld();
  const trouble = new Trouble(world, "checkpoints");
  trouble.report(new Error("no inodes"));
  assertEquals(world.lasting(), []);
  world.clock.advance(TROUBLE_TYPES.checkpoints.graceMs);
  for (const cause of ["no inodes", "no space", "no space"]) trouble.report(cause);
  assertEquals(world.lasting(), ["checkpoints: no space"]);
  assertStringIncludes(textOf([troublesMetric(world.clock)]), 'kv_troubles{trouble="checkpoints"} 1');
  trouble.resolve();
  assertEquals(world.lasting(), []);
  assertEquals(world.lines, [
    "warn checkpoints fail, so the log grows: no inodes",
    "warn checkpoints fail, so the log grows: no space",
    "info a trouble is over: checkpoints",
  ]);
});

Deno.test("troubles: a loop's trouble is quiet at first, cannot flood the log, and lapses with its reports", () => {
  const world = newWorld();
  const trouble = new Trouble(world, "cleanup");
  for (let second = 0; second < 60; second++) {
    trouble.report(`slot ${second}`);
    if (second < 10) assertEquals(world.lines, []);
    world.clock.advance(1000);
  }
  assertEquals([world.lasting(), world.lines.length], [["cleanup: slot 59"], 8]);
  world.clock.advance(TROUBLE_TYPES.cleanup.lapseMs);
  assertEquals(world.lasting(), []);
});

Deno.test("troubles: each reaches the verdict with its cause and its way out, and the manual lists it", async () => {
  const { scene, node, health } = await start(2, { copies: 3 });
  const manual = Deno.readTextFileSync(
    new URL("../../../commands/manual/reference/status.md", import.meta.url),
  );
  for (const [name, { kind, weight, todo, graceMs }] of Object.entries(TROUBLE_TYPES)) {
    assertStringIncludes(manual, `\`${name}\``);
    assert(PROBLEM_KINDS.includes(kind));
    const trouble = new Trouble(node.world!, name as TroubleName);
    for (let ms = 0; ms <= graceMs; ms += 2500) {
      trouble.report("the cause");
      await scene.pass(2600);
    }
    const { state, problems, notes } = await health();
    trouble.clear();
    assertEquals(state, weight === "note" ? "healthy" : weight === "symptom" ? "degraded" : weight, name);
    assertMatch(
      weight === "note" ? notes.join() : problems[0]!.what,
      new RegExp(`${addressOf(node)}, .*: the cause`),
    );
    if (weight !== "note") {
      assertEquals([problems.length, problems[0]!.kind, problems[0]!.todo], [1, kind, todo]);
    }
  }
  assertEquals((await health()).problems, []);
});

Deno.test("troubles: a lone node without its files refuses writes, serves reads, and says so", async () => {
  const { scene, client, node, health } = await start(0, { minInSync: 1, copies: 1 });
  await scene.run(client.put("a", "1"));
  const { disk } = node.world!;
  const move = (from: string, to: string) => {
    for (const name of ["identity.json", "identity.json.copy"]) {
      disk.renameNow(`${from}${name}`, `${to}${name}`);
    }
  };
  move("/data/", "/data/moved-");
  await scene.pass(2000);
  await assertRejects(() => scene.run(client.put("a", "2")), Error, "identity.json has been deleted");
  assert(await scene.run(client.get("a")) !== undefined);
  const { state, problems: [cause, effect] } = await health();
  assertEquals([state, cause!.kind], ["unavailable", "disks"]);
  assertMatch(effect!.todo, /in a backup that you take now/);
  move("/data/moved-", "/data/");
  await scene.pass(120_000);
  await scene.run(client.put("a", "3"));
  assertEquals((await health()).problems, []);
});

Deno.test("troubles: an owner without its files steps aside, and is not said to have a full disk", async () => {
  const { scene, client, node, health } = await start(2, { copies: 3 });
  for (const name of ["identity.json", "identity.json.copy"]) node.world!.disk.remove(`/data/${name}`);
  await scene.pass(20_000);
  await scene.run(client.put("a", "1"));
  const { state, problems } = await health();
  assertEquals(state, "degraded");
  assertMatch(problems[0]!.what, /the data directory has lost files/);
  assertEquals(problems.filter(({ what, todo }) => /full disk|free space/.test(what + todo)), []);
});

Deno.test("troubles: a founder whose ZooKeeper does not start says why, and founds once it does", async () => {
  const fleet = new Fleet(7);
  const hosts = fleet.add(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
  const lines: string[] = [];
  fleet.onLine = (_, text) => lines.push(text);
  for (const { machine } of hosts) machine.start();
  const zooKeepers = hosts.map(({ machine }) => machine.program!.zooKeeper);
  for (const each of zooKeepers) each.brokenJava = "Multiple garbage collectors selected";
  await fleet.pass(20_000);
  assertMatch(lines.join("\n"), /ZooKeeper does not start.*Multiple garbage collectors/);
  assertMatch((await fleet.health(hosts)).problems[0]!.what, /cannot run on .*Multiple garbage collectors/);
  for (const each of zooKeepers) each.brokenJava = undefined;
  await fleet.pass(40_000);
  assertEquals([(await fleet.health(hosts)).problems, fleet.violations], [[], []]);
});

Deno.test("troubles: a node that waits for a master says so", async () => {
  const cluster = new Cluster(quietPlan({ masters: 1, dataNodes: 1, standbys: 0 }), new SeededRandom(1));
  const lines: string[] = [];
  cluster.listeners.said = (_, __, text) => lines.push(text);
  cluster.dataNodes[0]!.start();
  await cluster.scheduler.runUntil(() => false, 8000);
  assertMatch(lines.join("\n"), /the start is waiting reason=no master is running/);
});

Deno.test("troubles: a client names a certificate's date, and gives no advice on passwords", () => {
  const error = refusedCertificate("a:1", "has expired on 2030-01-02T03:04:05.000Z");
  const [problem] = healthOf(undefined, [{ address: "a:1", node: undefined, error }]).problems;
  assertEquals(problem!.kind, "certificates");
  assertMatch(`${problem!.what}. ${problem!.todo}`, /has expired on 2030-01-02.*all servers at once/);
});

Deno.test("troubles: machines with an expired certificate are not taken for lost", async () => {
  const fleet = new Fleet(8);
  const [renewed, ...others] = await fleet.found();
  for (const { machine } of others) machine.pause();
  await fleet.pass(10_000);
  const { ring, servers } = await fleet.withClient([renewed], (client) => client.status());
  const refused = servers.map((server) => {
    const error = refusedCertificate(server.address, "has expired on 2030-01-02T03:04:05.000Z");
    return server.reply === undefined ? { ...server, error } : server;
  });
  const { problems } = healthOf(ring, refused);
  assertMatch(problems[0]!.what, /^no client can connect to 10.0.0.2:9666 and 10.0.0.3:9666: its/);
  assert(problems.length > 1);
  assertEquals(
    problems.filter(({ todo }) => !todo.includes("certificates") && !todo.includes("a new one")),
    [],
  );
});

Deno.test("looking: a master whose write of the ring has failed can be scraped", async () => {
  const { scene, cluster, client } = await start(2, { copies: 3 });
  const servers = () => [...cluster.masters, ...cluster.nodes].flatMap(({ program }) => program ?? []);
  const violated = (what: string) => cluster.violated(what);
  const onlooker = new Onlooker({ scheduler: cluster.scheduler, servers, violated }, new SeededRandom(1));
  cluster.ensemble.outage(true);
  cluster.standbys[0]!.kill("process");
  client.put("a", "1").catch(() => {});
  for (let step = 0; step < 100; step++) {
    await scene.pass(100);
    onlooker.look(step % 10 === 0);
  }
  assertEquals(cluster.violations, []);
});

Deno.test("looking: an assertion that fails ends the request, and not the process", () => {
  assertThrows(() => looking(() => known(undefined, "the ring")), Bug, "the ring");
});
