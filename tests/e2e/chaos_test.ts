/** Random faults on real processes, for KV_CHAOS_SECONDS (default 30). `deno task chaos` has more options. */

import { assertEquals } from "@std/assert";
import { chaos, DEFAULTS } from "./chaos.ts";
import { networkTest } from "./harness/network.ts";

networkTest("the guarantees hold under random faults", import.meta.url, async (network) => {
  const minutes = Number(Deno.env.get("KV_CHAOS_SECONDS") ?? 30) / 60;
  // Other tests share the cores. At the default rate the servers would be saturated before the first fault.
  const seed = Deno.env.get("KV_TEST_SEED") ?? crypto.randomUUID().slice(0, 8);
  const options = { ...DEFAULTS, minutes, rate: 150, seed };
  assertEquals(await chaos(network, options), 0);
});
