/**
 * What `kv server` does after `kv admin drain`. It stays idle instead of exiting, because a supervisor would start it
 * again and again.
 */

import type { Plan } from "./plan.ts";
import { openMonitor } from "../servers.ts";
import type { Started } from "../up/cluster.ts";
import { DrainedError, MemberFiles } from "../../core/membership/member_files.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { stderrLog, systemClock } from "../../core/platform/system.ts";

const REMINDER_PERIOD_MS = 600_000;

/** With `--zk`, a machine has no vote to give up. Its node stops by itself once it is drained. */
export function retireAfter(node: DataNode, { directory }: Plan, started: Started): void {
  node.stopped.then((error) => {
    if (error !== undefined || started.stopping) return;
    new MemberFiles(systemDisk, directory).markDrained();
    throw new DrainedError(directory);
  }).catch(started.fail);
}

/** Resolves when `ended` does. Only the HTTP port is open meanwhile, and reports the server as alive but not ready. */
export async function idle(plan: Plan, reason: DrainedError, ended: Promise<unknown>): Promise<void> {
  const log = stderrLog(plan.config.logLevel, "server");
  const remind = () => log("warn", reason.message);
  const monitor = await openMonitor(plan, [], () => [], undefined, plan);
  const cancel = systemClock.every(REMINDER_PERIOD_MS, remind);
  remind();
  await ended;
  cancel();
  await monitor?.close();
}
