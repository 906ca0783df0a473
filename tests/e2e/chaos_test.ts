/** Random faults on real processes, for KV_CHAOS_SECONDS (default 20) in each layout. `deno task chaos` has more options. */

import { assertEquals } from "@std/assert";
import { chaos, DEFAULTS } from "./chaos.ts";
import { networkTest } from "./harness/network.ts";
import { LAYOUTS, MSN_OF, NODES_OF } from "../layouts.ts";

for (const layout of LAYOUTS) {
  networkTest(
    `the guarantees of a ${layout} cluster hold under random faults`,
    import.meta.url,
    async (network) => {
      const minutes = Number(Deno.env.get("KV_CHAOS_SECONDS") ?? 20) / 60;
      // Other tests share the cores. At the default rate the servers would be saturated before the first fault.
      const seed = Deno.env.get("KV_TEST_SEED") ?? crypto.randomUUID().slice(0, 8);
      const options = { ...DEFAULTS, ...NODES_OF[layout], msn: MSN_OF[layout], minutes, rate: 150, seed };
      assertEquals(await chaos(network, options), 0);
    },
  );
}
