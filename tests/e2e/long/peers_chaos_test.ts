/** Each episode of `deno task chaos --peers` once, in each layout, with an archive. */

import { assertEquals } from "@std/assert";
import { EPISODES } from "../chaos/peers/episodes.ts";
import { chaosOnPeers } from "../chaos/peers/run.ts";
import { networkTest } from "../harness/network.ts";
import { PEERS_LAYOUTS } from "../harness/peers.ts";
import { TempDirectory } from "../harness/process.ts";
import { run } from "../harness/system.ts";
import { Volume } from "../harness/volume.ts";
import { needs } from "../../runner/tools.ts";

Deno.test("a volume that loses power keeps only what was fsynced", needs("volumes"), async () => {
  await using directory = await TempDirectory.make();
  using volume = new Volume(`${directory.path}/volume`);
  const path = `${volume.path}/file`;
  Deno.writeTextFileSync(path, "synced");
  run("sync", path, volume.path);
  Deno.writeTextFileSync(path, " and not synced", { append: true });
  volume.cutPower();
  volume.restorePower();
  assertEquals(Deno.readTextFileSync(path), "synced");
});

for (const [name, layout] of Object.entries(PEERS_LAYOUTS)) {
  networkTest(
    `three machines with ${name} lose no job, and any two serve`,
    import.meta.url,
    (network) => {
      const seed = Deno.env.get("KV_TEST_SEED") ?? crypto.randomUUID().slice(0, 8);
      const shape = { layout, tls: layout.msn === 1, archive: true };
      return chaosOnPeers(network, { ...shape, seed, minutes: 0, only: Object.keys(EPISODES) });
    },
  );
}
