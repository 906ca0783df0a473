/** The secret of machines that use an ensemble of the operator's. */

import { assertEquals, assertMatch, assertNotEquals, assertRejects } from "@std/assert";
import { Secrets } from "../../../core/cluster/secrets.ts";
import { SharedSecret } from "../../../core/cluster/shared_secret.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Ring } from "../../../core/ring/ring.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimCoordinator } from "../../sim/world/coordinator.ts";
import { SimEnsemble } from "../../sim/world/ensemble.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler, SimProcess } from "../../sim/world/scheduler.ts";

Deno.test("shared secret: it begins with the first ring, and a rotation ends it everywhere", async () => {
  const random = new SeededRandom(1);
  const scheduler = new Scheduler(random.fork("order"));
  const ensemble = new SimEnsemble(scheduler, random.fork("ensemble"));
  const rings: { ring: Ring | undefined } = { ring: undefined };
  const log = () => {};
  const machines = ["a", "b", "c"].map((name) => {
    const process = new SimProcess(scheduler, name);
    const ports = {
      clock: new SimClock(process, random.fork(name)),
      random: random.fork(`secret ${name}`),
      log,
    };
    const secrets = new Secrets("token");
    const coordinator = new SimCoordinator(ensemble, process, log);
    const shared = new SharedSecret({ ...ports, coordinator, root: "", secrets, rings });
    void shared.run();
    return { secrets, shared };
  });
  const pass = (ms: number) => scheduler.runUntil(() => false, scheduler.nowMs + ms);
  const accepted = () => [...new Set(machines.flatMap(({ secrets }) => secrets.all))].join();

  await pass(5000);
  assertEquals(accepted(), "token");
  const refusal = assertRejects(() => machines[0]!.shared.rotate(), KvError, "no secret yet");
  await pass(1000);
  await refusal;

  rings.ring = {} as Ring;
  await pass(10_000);
  const first = accepted();
  assertMatch(first, /^[0-9a-f]{64}$/);

  const rotation = machines[1]!.shared.rotate().then(accepted);
  await pass(20_000);
  assertMatch(await rotation, /^[0-9a-f]{64}$/);
  assertNotEquals(await rotation, first);
});
