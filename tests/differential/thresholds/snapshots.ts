/** Runs a trial on a simulated cluster, whose replicas then lose their disks one after the other. */

import { assert } from "@std/assert";
import { CommandError } from "../../../core/keyspace/protocol/reply.ts";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { IncomingSnapshot } from "../../../core/storage/snapshot.ts";
import type { Machine } from "../../sim/machine.ts";
import { world } from "../../unit/router/world.ts";
import { observe } from "../../unit/txn/spies.ts";
import { parseResp, type Resp } from "../resp.ts";
import type { Commands, Trial } from "./families.ts";

/** With this, an owner soon lacks its first records, so that an empty replica needs a snapshot. */
const SHORT_LOG = { recentBytesMax: 4096 };
const CATCH_UP_MS = 120_000;

/** Returns the replies to the trial's `after`, once all that it has written has passed through snapshots. */
export async function effectsAfterSnapshots({ before = [], commands, after = [] }: Trial): Promise<Resp[]> {
  const { stage, run, connect } = await world({ msn: 13, ...SHORT_LOG });
  const { lane } = connect();
  const send = (calls: Commands) =>
    run(
      Promise.all(
        calls.map((call) =>
          new Promise<Resp>((resolve, reject) =>
            lane.run(newUnit([call]), (result) => {
              if (result instanceof CommandError) {
                reject(result);
              } else resolve(parseResp(readBinary(result.replies[0]!))![0]);
            })
          )
        ),
      ),
    );
  await send([...before, ...commands.filter(([name]) => name !== "multi" && name !== "exec")]);
  let snapshots = 0;
  using _ = observe(IncomingSnapshot.prototype, "install", () => snapshots++);
  const { cluster } = stage;
  const allSlotsHave = (replicas: number) =>
    cluster.rings.ring!.slots.every(({ isr }) => isr.length === replicas);
  for (const name of stage.inSync(0)) {
    const machine = stage.machine(name) as Machine<DataNode>;
    cluster.lose(machine);
    await stage.until("the others go on alone", () => allSlotsHave(2));
    machine.start();
    await stage.until("it is in sync again", () => allSlotsHave(3), CATCH_UP_MS);
  }
  assert(snapshots > 0, "the replicas have caught up by the log alone");
  return await send(after);
}
