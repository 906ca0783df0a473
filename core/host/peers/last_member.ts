/**
 * Turns the directory of one machine of several into that of a standalone server, after `kv admin keep-only` or
 * `recover --alone`.
 */

import { rmSync } from "node:fs";
import type { Plan } from "../server/plan.ts";
import { realWorld } from "../world.ts";
import { createRingUnlessPresent, pathsBelow } from "../../cluster/registry.ts";
import { SavedRing } from "../../cluster/rings.ts";
import { EmbeddedCoordinator } from "../../coordination/embedded.ts";
import { firstRing } from "../../membership/first_ring.ts";
import { MemberFiles } from "../../membership/member_files.ts";
import { readIdentity } from "../../node/directory.ts";
import { KvError } from "../../platform/errors.ts";
import type { Address } from "../../platform/ports.ts";
import { ringToJson } from "../../ring/document.ts";
import { clusterSettingsOf } from "../../ring/ring.ts";

/**
 * A dummy log position that is reported for each slot when the last machine is made its owner. The real position does
 * not matter, since there is no other replica to choose.
 */
const ANY_REPLICA = { lastEpoch: 0, lastLsn: 0, unusable: "" };

/**
 * Gives the directory an embedded coordinator, with a ring that has only this node. The membership files are removed
 * last, so that a start after a crash repeats all steps.
 */
export async function becomeStandalone(plan: Plan, address: Address, by: string): Promise<void> {
  const { config, directory } = plan;
  const world = await realWorld(config, "recovery");
  const { clock, random, disk, log } = world;
  const identity = readIdentity(world, `${directory}/node`, clusterSettingsOf(config));
  const saved = new SavedRing(clock, disk, `${directory}/node`, log);
  const before = saved.load(identity?.clusterId);
  if (identity === undefined) {
    throw new KvError("refused", `${directory} has no data of a cluster. Start with an empty directory`);
  }
  if (before === undefined) {
    throw new KvError(
      "refused",
      `${directory}/node/ring.json is missing or corrupt. Keep the directory, and copy that file from a snapshot, ` +
        "or from another machine of the cluster",
    );
  }
  const ref = { id: identity.nodeId, incarnation: identity.incarnation };
  const holder = {
    ref,
    address,
    ring: before,
    replicas: before.slots.map(() => ANY_REPLICA),
    highestEpoch: 0,
  };
  const ring = firstRing([holder], {
    writer: address,
    nonce: random.uuid(),
    nowMs: clock.wallMs(),
    // `keep-only` has left this machine with every write, so no owner is forced.
    recoveredBy: before.lastMember === ref.id ? undefined : by,
  });
  // An existing coordinator directory has a ring from before this machine had peers.
  for (const name of ["coordinator", "zookeeper"]) {
    rmSync(`${directory}/${name}`, { recursive: true, force: true });
  }
  const coordinator = new EmbeddedCoordinator({ disk, log, directory: `${directory}/coordinator` });
  try {
    await createRingUnlessPresent(await coordinator.open(), pathsBelow(config.root), ringToJson(ring));
  } finally {
    await coordinator.close();
  }
  // The old ring names the former peers, which this server must not call.
  saved.save(ring);
  await saved.idle();
  new MemberFiles(disk, directory).remove();
  log("warn", "this directory was one of several replicas, and now runs alone", { by });
}
