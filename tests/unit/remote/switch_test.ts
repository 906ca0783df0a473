/** `REPLICAOF NO ONE` while the real follower copies a modelled Redis Cluster into a simulated cluster. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { readCheckpoint, type ReplayParts } from "../../../core/router/replay.ts";
import { switchOver } from "../../../core/router/switch.ts";
import { Migration } from "../../sim/following/migration.ts";
import type { Primary } from "../../sim/following/primary.ts";

async function following() {
  const migration = new Migration(2, undefined, 3);
  const { parts, follower } = migration;
  await migration.untilWhole();
  follower.start();
  await migration.writeFor(500);
  await migration.expectEqual();
  follower.retired = true;
  const ring = () => migration.finish(parts.client.admin.latestRing());
  return {
    migration,
    masters: migration.primaries as [Primary, Primary, Primary],
    source: migration.redisCluster!,
    /** Runs a switch, and `event` just before that changes the ring's runner to this one. */
    switchWith(runner: string, event: () => Promise<unknown> | void) {
      const { admin } = parts.client;
      let hasHappened = false;
      const setFollowing: typeof admin.setFollowing = async (request) => {
        if (request.following?.runner === runner && !hasHappened) {
          hasHappened = true;
          await event();
        }
        return await admin.setFollowing(request);
      };
      const client = replacing(parts.client, "admin", replacing(admin, "setFollowing", setFollowing));
      return migration.finish(switchOver({ ...parts, client } as ReplayParts));
    },
    /** Checks that the following goes on, and that a later switch has every key. */
    async expectLaterSwitch() {
      assert((await ring()).following !== undefined);
      await migration.writeFor(200);
      await migration.untilCaughtUp();
      assertEquals(await migration.finish(switchOver(parts)), undefined);
      await this.expectSwitched();
    },
    async expectSwitched() {
      assertEquals((await ring()).following, undefined);
      await migration.until("the import has ended", () => !follower.alive);
      await migration.expectKeys();
    },
  };
}

function replacing(target: object, name: string, value: unknown) {
  return new Proxy(target, {
    get(_, key) {
      const own = Reflect.get(target, key);
      return key === name ? value : typeof own === "function" ? own.bind(target) : own;
    },
  });
}

Deno.test("switch: a hash slot that moves after the last confirmation fails it", async () => {
  for (const isHandedOver of [false, true]) {
    const scene = await following();
    const { masters, source } = scene;
    let handOver = () => {};
    const doubt = await scene.switchWith("switch", () => {
      handOver = source.migrate(masters[0], masters[1]);
      if (isHandedOver) handOver();
    });
    assertMatch(`${doubt}`, /moving hash slots/);
    if (!isHandedOver) handOver();
    await scene.expectLaterSwitch();
  }
});

Deno.test("switch: a hash slot that moves away and back after the last confirmation fails it", async () => {
  const scene = await following();
  const { masters, source } = scene;
  const doubt = await scene.switchWith("switch", () => {
    source.migrate(masters[0], masters[1])();
    source.migrate(masters[1], masters[0])();
  });
  assertMatch(`${doubt}`, /has just moved/);
  await scene.expectLaterSwitch();
});

Deno.test("switch: a master that falls silent after the last confirmation fails it", async () => {
  const scene = await following();
  const doubt = await scene.switchWith("switch", () => void (scene.source.silent = scene.masters[2]));
  assertMatch(`${doubt}`, /does not answer/);
  scene.source.silent = undefined;
  await scene.expectLaterSwitch();
});

Deno.test("switch: an import that is killed at the fence fails it, and resumes later", async () => {
  const scene = await following();
  const { follower } = scene.migration;
  assertMatch(
    `${await scene.switchWith("switch", () => follower.kill("process"))}`,
    /import does not answer/,
  );
  follower.retired = false;
  follower.start();
  follower.retired = true;
  await scene.expectLaterSwitch();
});

Deno.test("switch: the import's answer is void once its links run again", async () => {
  // The switch goes on before the import has noticed the move, or after that.
  for (const delayMs of [0, 200]) {
    const scene = await following();
    const { migration: { parts }, masters, source } = scene;
    let handOver = () => {};
    const doubt = await scene.switchWith("none", async () => {
      while ((await readCheckpoint(parts.backend)).state !== "connected") await parts.clock.sleep(100);
      handOver = source.migrate(masters[0], masters[1]);
      await parts.clock.sleep(delayMs);
    });
    assertMatch(`${doubt}`, /moving hash slots/);
    handOver();
    await scene.expectLaterSwitch();
  }
});

Deno.test("switch: several at once all succeed", async () => {
  const scene = await following();
  const { migration, migration: { parts } } = scene;
  const all = [0, 0, 30].map((delayMs) => parts.clock.sleep(delayMs).then(() => switchOver(parts)));
  assertEquals(await migration.finish(Promise.all(all)), [undefined, undefined, undefined]);
  await scene.expectSwitched();
});
