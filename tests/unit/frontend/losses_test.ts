/** Commands and replies that clients lose by closing their connections are counted, and logged at a bounded rate. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { FrontWorld } from "./front_world.ts";
import { leave, scene } from "./scene.ts";

/** A front end whose owner's replies take 400 ms, which is no stall. */
async function slowScene() {
  const base = await scene("proxy");
  const { frontEnd, stage, machine } = base;
  const warnings: Record<string, unknown>[] = [];
  Object.assign(frontEnd.world, {
    log: (level: string, message: string, fields: object) =>
      level === "warn" && warnings.push({ message, ...fields }),
  });
  stage.cluster.network.slow(stage.ownerOf("q").name, machine.name, 400);
  const counts = () => (["dropped", "undelivered"] as const).map((name) => frontEnd.stats.total.count(name));
  return { ...base, warnings, counts };
}

Deno.test("losses: waiting commands count once each, whether they had begun or not", async () => {
  const { connect, cutOff, outcome, stage, counts, warnings } = await slowScene();
  cutOff();
  await stage.pass(5000);
  const gone = connect(
    "multi",
    "rpush q secret",
    "exec",
    "incr a",
    "incr b",
    "client list",
    "incr c",
    "incr d",
  );
  await stage.pass(400);
  leave(gone);
  assertEquals(await outcome(), "");
  assertEquals(counts(), [6, 0]);
  const [first, ...others] = warnings.filter(({ command }) => command !== undefined);
  assertEquals([first!.command, first!.durationMs, others], ["exec", 400, []]);
  assertMatch(String(first!.message), /it has not run/);
  const asker = connect("info stats");
  await stage.pass(2000);
  assertMatch(await asker.ask(), /kv_dropped_commands:6 kv_undelivered_replies:0/);
});

Deno.test("losses: a write counts if its client gives up before the reply, and a read does not", async () => {
  const { connect, outcome, stage, counts, warnings } = await slowScene();
  const clients = [connect("rpush q ran"), connect("llen q")];
  await stage.pass(200);
  clients.forEach(leave);
  assertEquals(await outcome(), "ran");
  assertEquals(counts(), [0, 1]);
  assertEquals(warnings.map(({ command }) => command), ["rpush"]);
  assert(Number(warnings[0]!.durationMs) >= 400);
});

Deno.test("losses: a client that half-closes behind its request loses nothing, unless it resets", async () => {
  const { connect, stage, counts } = await slowScene();
  const piped = connect("rpush q piped");
  leave(piped);
  await stage.pass(1000);
  assertEquals([await piped.ask(), counts()], [":1", [0, 0]]);
  connect("rpush q reset").receiver.closed(undefined);
  await stage.pass(1000);
  assertEquals(counts(), [0, 1]);
});

Deno.test("losses: a killed connection's write in flight and the one behind it both count", async () => {
  const { connect, frontEnd, outcome, stage, counts } = await slowScene();
  const client = connect("rpush q sent");
  await stage.pass(100);
  await client.ask("rpush q behind");
  for (const { link } of frontEnd.sessions.values()) link.kill();
  assertEquals([await outcome(), counts()], ["sent", [1, 1]]);
});

Deno.test("losses: warnings come at a bounded rate", async () => {
  const world = await FrontWorld.start();
  await world.connect().ask("client pause 600000 write");
  for (let second = 0; second < 25; second++) {
    const gone = world.connect();
    await gone.ask("incr n");
    leave(gone);
    world.clock.advance(1000);
  }
  assertEquals(world.frontEnd.stats.total.count("dropped"), 25);
  assertEquals(world.logged.filter((line) => line.startsWith("warn dropping")).length, 3);
});
