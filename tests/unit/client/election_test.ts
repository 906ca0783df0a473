/** The package's elections on a simulated cluster. */

import { assert, assertEquals } from "@std/assert";
import { PackageWorld } from "./package_world.ts";

Deno.test("candidates lead in the order of arrival, and a follower sees each once, with its token", async () => {
  const world = await PackageWorld.start();
  const { kv: observer } = world.application("p/");
  const seen: unknown[] = [];
  const leaders = observer.watchLeader("e");
  const following = (async () => {
    for await (const leader of leaders) seen.push(leader && [leader.token, leader.json()]);
  })();
  assertEquals(await world.run(observer.leader("e")), undefined);
  const campaigns = [];
  for (let i = 0; i < 3; i++) {
    await world.pass(100);
    campaigns.push(world.application("p/").kv.elect("e", { i }, { ttlMs: 900 }));
  }
  const expected: unknown[] = [undefined];
  let lastToken = 0;
  for (const [i, campaign] of campaigns.entries()) {
    const { token, lost, resign } = await world.run(campaign);
    assert(token > lastToken);
    lastToken = token;
    // Before the first renewal, and after several.
    for (const waitMs of [0, 1200]) {
      await world.pass(waitMs);
      const leader = await world.run(observer.leader("e"));
      assertEquals([leader?.token, leader?.json(), lost.aborted], [token, { i }, false]);
    }
    await world.run(resign());
    expected.push([token, { i }], undefined);
  }
  await world.pass(100);
  assertEquals(seen, expected);
  await world.run(Promise.all([leaders.return(), following]));
});

Deno.test("a leader that is cut off learns of it before the next one leads", async () => {
  const world = await PackageWorld.start();
  const first = world.application();
  const old = await world.run(first.kv.elect("e", "old", { ttlMs: 1000 }));
  const next = world.application().kv.elect("e", "new").then((
    { token },
  ) => [old.lost.aborted, token > old.token]);
  world.cutOff(first);
  assertEquals(await world.run(next), [true, true]);
  world.heal();
  await world.run(old.resign());
  assertEquals((await world.run(world.application().kv.leader("e")))?.text(), "new");
});

Deno.test("a leader keeps its token when the key's version moves, and resigns all the same", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const lead = await world.run(kv.elect("e", "x".repeat(5000), { ttlMs: 900 }));
  await world.pass(400);
  await world.run(kv.expire("e", 900));
  await world.pass(1200);
  assertEquals([lead.lost.aborted, (await world.run(kv.leader("e")))?.token], [false, lead.token]);
  await world.run(kv.expire("e", 900));
  await world.run(lead.resign());
  assertEquals(await world.run(kv.leader("e")), undefined);
});

Deno.test("a plain lock excludes candidates, and is no leader", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  await world.run(kv.lock("e"));
  assertEquals((await world.failure(kv.elect("e", "me", { waitMs: 0 }))).code, "unavailable");
  assertEquals((await world.failure(kv.leader("e"))).code, "refused");
  assertEquals((await world.failure(kv.elect("f", undefined))).code, "invalid");
});

Deno.test("a failover keeps the leader, its token and the order of the candidates", async () => {
  const world = await PackageWorld.start({ standbys: 2 });
  const { kv } = world.application();
  const first = await world.run(world.application().kv.elect("e", 0));
  const order: number[] = [];
  const campaigns = [];
  for (const i of [1, 2, 3]) {
    campaigns.push(
      world.application().kv.elect("e", i).then((lead) => {
        order.push(i);
        return lead.resign();
      }),
    );
    await world.pass(100);
  }
  world.stage.ownerOf("e").kill("process");
  await world.pass(12_000);
  assertEquals(
    [first.lost.aborted, (await world.run(kv.leader("e")))?.token, order],
    [false, first.token, []],
  );
  await world.run(Promise.all([first.resign(), ...campaigns]));
  assertEquals(order, [1, 2, 3]);
});
