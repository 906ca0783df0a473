/** The machines' secret, through a founding, an upgrade and a rotation. */

import { assert, assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import { secretOf } from "../../../core/membership/secret_switch.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { Origin } from "../../../proto/gen/kv/v1/peers.ts";
import { Fleet, type Host } from "../../sim/peers/fleet.ts";
import { assertWhole, generationOf, start } from "./helpers.ts";

function secretsOf({ machine }: Host): readonly string[] {
  return machine.program!.secrets.all;
}

/** Every machine accepts the secret of the first one's generation, and no other. */
async function settledSecret(fleet: Fleet): Promise<string> {
  const present = () => secretOf(generationOf(fleet.hosts[0]!)!);
  const isSettled = () => fleet.hosts.every((host) => secretsOf(host).join() === present());
  await fleet.untilStatus(fleet.hosts, "one secret", isSettled);
  return present();
}

function rotate(fleet: Fleet): Promise<void> {
  return fleet.withClient(fleet.hosts, ({ admin }) => admin.rotateSecret());
}

Deno.test("secret: a rotation keeps the ensemble's data, and ends the former secret", async () => {
  const fleet = new Fleet(1);
  const [first] = await fleet.found();
  const before = await settledSecret(fleet);
  const { slots } = first.machine.program!.node.ring!;
  await rotate(fleet);
  assert(!fleet.hosts.flatMap(secretsOf).includes(before));
  assertNotEquals(await settledSecret(fleet), before);
  await assertWhole(fleet);
  assertEquals(first.machine.program!.node.ring!.slots, slots);
});

Deno.test("secret: a machine that loses power during a rotation still has a secret in common with the others", async () => {
  const fleet = new Fleet(2, { healAfterMs: 3_600_000 });
  const hosts = await fleet.found();
  const before = await settledSecret(fleet);
  const stop = Promise.withResolvers<Host>();
  fleet.onLine = (name, text) => {
    if (text.includes("new secret")) stop.resolve(hosts.find(({ machine }) => machine.name !== name)!);
  };
  await fleet.withClient(hosts, ({ admin }) => Promise.race([admin.rotateSecret(), stop.promise]));
  const victim = await stop.promise;
  victim.machine.kill("power");
  await fleet.pass(10_000);
  for (const host of hosts.filter((host) => host !== victim)) {
    assertEquals([secretsOf(host).length, secretsOf(host)[1]], [2, before]);
  }
  assert(await fleet.write(hosts));
  start(victim);
  await fleet.untilHealthy(hosts);
  assertNotEquals(await settledSecret(fleet), before);
  await assertWhole(fleet);
});

Deno.test("secret: no rotation begins while a member is missing", async () => {
  const fleet = new Fleet(3);
  const [, , last] = await fleet.found();
  await settledSecret(fleet);
  last.machine.kill("process");
  await fleet.pass(5000);
  await assertRejects(() => rotate(fleet), KvError, "does not answer");
});

Deno.test("secret: a later password ends the one that anybody could fetch, once, when all machines run", async () => {
  const fleet = new Fleet(4);
  const [first, , last] = await fleet.found();
  const exposed = await settledSecret(fleet);
  last.machine.kill("process");
  await fleet.pass(10_000);
  assertEquals(await fleet.ask(first, "CONFIG SET requirepass late"), ["OK"]);
  await fleet.pass(3000);
  assertEquals(secretsOf(first), [exposed]);
  start(last);
  await fleet.untilStatus(fleet.hosts, "rotated", () => !secretsOf(first).includes(exposed));
  const next = await settledSecret(fleet);
  await assertWhole(fleet);
  await fleet.pass(5000);
  assertEquals(await settledSecret(fleet), next);
});

Deno.test("secret: a cluster that was founded with its password keeps it", async () => {
  const fleet = new Fleet(5);
  fleet.directives = { requirepass: "first" };
  const [first] = await fleet.found();
  const founded = await settledSecret(fleet);
  await fleet.pass(5000);
  assertEquals(generationOf(first)!.origin, Origin.NEW_CLUSTER);
  assertEquals(await fleet.ask(first, "AUTH first", "CONFIG SET requirepass second"), ["OK", "OK"]);
  await fleet.pass(5000);
  assertEquals(await settledSecret(fleet), founded);
});
