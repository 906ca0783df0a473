/** Idle queues cost a multi-slot cluster little, and a unit that is only slow does not fail. Times are simulated. */

import { assertEquals, assertMatch } from "@std/assert";
import { world } from "../router/world.ts";
import { command, world as unitWorld } from "./world.ts";
import { slotOfName } from "../../../core/txn/delegation/names.ts";
import { Pins } from "../../../core/txn/pins.ts";

Deno.test("a worker that polls an empty queue makes no records", async () => {
  const { complete, nodeOf, run, stage } = await unitWorld();
  const keys = Array.from({ length: 10 }, (_, i) => `q:m:part${i}`);
  const poll = () => {
    const unit = command(keys, ({ rows }) => keys.forEach((key) => rows.read(0, key)));
    return run(
      complete(slotOfName("\x80q:m:", { msn: 13, hash: "fnv1a32" }), { ...unit, hasScript: () => true }),
    );
  };
  const lastLsns = () =>
    Array.from({ length: 13 }, (_, slot) => nodeOf(slot)!.program!.storage.slot(slot).lastLsn);
  await poll();
  await stage.pass(1000);
  const before = lastLsns();
  for (let i = 0; i < 6; i++) {
    await stage.pass(5000);
    await poll();
  }
  assertEquals(lastLsns(), before);
});

Deno.test("a unit whose keys are only contended outlasts the timeout, but not six of them", async () => {
  const { connect, run, stage, newRouter } = await world();
  const { cluster } = stage;
  const client = connect(newRouter({ timeoutMs: 2000 }));
  const [near, far] = ["a", "b"].sort((x, y) => cluster.slotOf(x) - cluster.slotOf(y));
  using rivals = contend(far);
  assertMatch(await run(client.send(`MSET ${near} 1 ${far} 1`)), /^TRYAGAIN/);
  const reply = client.send(`MSET ${near} 2 ${far} 2`);
  await stage.pass(7000);
  rivals.leave();
  assertEquals(await run(reply), "OK");
});

Deno.test("under overload, a unit for a dead owner still fails after one timeout", async () => {
  const { connect, stage, newRouter } = await world({ copies: 1 });
  const router = newRouter({ timeoutMs: 2000 });
  const keys = [..."abcdefghijklmnop"];
  const lost = keys.find((key) => stage.ownerOf(key) !== stage.ownerOf("a"))!;
  const other = keys.findLast((key) => stage.ownerOf(key) === stage.ownerOf("a"))!;
  const [near, far] = ["a", other].sort((x, y) => stage.cluster.slotOf(x) - stage.cluster.slotOf(y));
  using _ = contend(far);
  stage.ownerOf(lost).kill("process");
  const replies: string[] = [];
  for (const text of [`MSET ${near} 1 ${far} 1`, `GET ${lost}`]) {
    void connect(router).send(text).then((reply) => replies.push(`${text}: ${reply.split(" ")[0]}`));
  }
  await stage.pass(3000);
  assertEquals(replies, [`GET ${lost}: TRYAGAIN`]);
});

/** As if older units kept coming for the key. */
function contend(key: string | undefined) {
  const { defends } = Pins.prototype;
  Pins.prototype.defends = function (name, slot, priority) {
    return name === `\0${key}` || defends.call(this, name, slot, priority);
  };
  const leave = () => void (Pins.prototype.defends = defends);
  return { leave, [Symbol.dispose]: leave };
}
