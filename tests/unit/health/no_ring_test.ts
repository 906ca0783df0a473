/** What the status says if servers have a ring, and it gets none. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { createClient } from "../../../core/client/client.ts";
import { healthOf } from "../../../core/health/health.ts";
import { UnreachableError } from "../../../core/platform/errors.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import { OLDEST_LEVEL } from "../../../core/ring/features.ts";
import { routing } from "../../../core/rpc/messages.ts";
import { Fleet } from "../../sim/peers/fleet.ts";
import { nodeAddress } from "../../sim/peers/server.ts";

/** The verdict of a client for which `change` replaces the result of each call for the ring. */
async function verdictWith(change: (ring: Promise<object>, count: number) => Promise<object>) {
  const fleet = new Fleet(1);
  const [{ address, machine }] = await fleet.found();
  const world = machine.world!;
  let count = 0;
  const transport = {
    // A subscription would bring the ring too.
    stream: () => ({ send: () => true, end() {}, cancel() {} }),
    call(...[to, method, request, timeoutMs]: Parameters<Transport["call"]>) {
      const reply = world.transport.call(to, method, request, timeoutMs);
      return method === routing.getRing ? change(reply as Promise<object>, ++count) : reply;
    },
  };
  const client = createClient({ ...world, transport, masters: [nodeAddress(address)] } as never);
  const { ring, servers } = await fleet.run(client.status());
  client.close();
  return healthOf(ring, servers);
}

const timedOut = () => Promise.reject(new UnreachableError("it does not answer (timed out)"));

Deno.test("no ring: a call that times out is no reason to upgrade", async () => {
  const { problems } = await verdictWith(timedOut);
  const { what, todo } = problems[0]!;
  assertStringIncludes(what, "did not return it: it does not answer (timed out)");
  assert(!todo.includes("upgrade"));
});

Deno.test("no ring: a server that has missed the first call is asked again", async () => {
  const { state } = await verdictWith((ring, count) => count === 1 ? timedOut() : ring);
  assertEquals(state, "healthy");
});

Deno.test("no ring: servers whose ring is too old to read are to be upgraded", async () => {
  const { problems } = await verdictWith(async (ring) => ({ ...await ring, level: OLDEST_LEVEL - 1 }));
  const { what, todo } = problems[0]!;
  assertStringIncludes(what, "Stop all servers, and start the new ones on the same data");
  assertStringIncludes(todo, "use the kv command of their version");
});
