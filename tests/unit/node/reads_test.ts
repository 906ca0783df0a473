/** An owner whose virtual machine was paused, unnoticed by both of its clocks. */

import { assert, assertEquals } from "@std/assert";
import type { Config } from "../../../core/platform/config.ts";
import { addressOf } from "../../../core/ring/ring.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { DeleteRequest, Outcome } from "../../../proto/gen/kv/v1/kv.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { SimTransport } from "../../sim/world/transport.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { messageWith } from "../rpc/messages.ts";

/** Asks the former owner of two keys that have changed since: one has a new value, the other was created. */
async function oldAnswers(config: Partial<Config>): Promise<{ old: number; refused: number }> {
  const script = () => Promise.resolve();
  const stage = new Stage({
    name: "reads",
    about: "",
    masters: 1,
    dataNodes: 1,
    standbys: 2,
    config,
    script,
  });
  const { rings, network, ensemble, scheduler, names, violations } = stage.cluster;
  stage.start(...names);
  await stage.until(
    "each slot has three replicas",
    () => rings.ring?.slots.every(({ isr }) => isr.length === 3)!,
  );
  await stage.put("changed", "old");
  assertEquals((await stage.get("changed")).kind, "value");
  const owner = stage.ownerOf("changed");
  const address = addressOf(rings.ring!, rings.ring!.nodes[0]!.ref)!;
  owner.pause("hidden");
  ensemble.cut(owner.name, true);
  for (const name of names) {
    network.cut(name, owner.name);
    network.cut(owner.name, name);
  }
  await stage.put("changed", "new");
  await stage.put("created", "new");
  owner.resume();
  const transport = new SimTransport(network, new SimProcess(scheduler, "client with an old ring"));
  const seen = { old: 0, refused: 0 };
  const refused = () => void seen.refused++;
  for (let i = 0; i < 100; i++) {
    transport.call(address, kv.get, { key: bytesOf("changed"), passedOn: true }, 1000).then(({ value }) => {
      assertEquals(textOf(value), "old");
      seen.old++;
    }, refused);
    const request = messageWith(DeleteRequest, {
      key: bytesOf("created"),
      atMostOnce: false,
      passedOn: true,
    });
    transport.call(address, kv.delete, request, 1000).then(({ outcome }) => {
      assertEquals(outcome, Outcome.NOT_FOUND);
      seen.old++;
    }, refused);
    await stage.pass(10);
  }
  await stage.pass(1000);
  assertEquals(violations, []);
  return seen;
}

Deno.test("reads: after a pause that no clock shows, leased reads may be stale for most of the lease duration", async () => {
  const { old, refused } = await oldAnswers({ reads: "leased" });
  assert(old > 20 && old < 100 && refused === 200 - old, `${old} old, ${refused} refused`);
});

Deno.test("reads: after a pause that no clock shows, confirmed reads are refused, which is the default", async () => {
  assertEquals(await oldAnswers({}), { old: 0, refused: 200 });
});
