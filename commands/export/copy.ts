/** One attempt to copy the cluster into a server of Redis' protocol. */

import { Pacer } from "../../core/platform/pacer.ts";
import { CopyReport } from "./report.ts";
import { keysExpected, withProgressLines } from "../bulk/progress.ts";
import type { Context } from "../framework/command.ts";
import { FinalExport } from "../../core/bulk/outbound/final.ts";
import { copyCluster } from "../../core/bulk/outbound/follow.ts";
import type { Client } from "../../core/client/api.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { systemClock } from "../../core/platform/system.ts";
import { addressOf } from "../../core/remote/endpoint.ts";
import { RedisTarget, type TargetOptions } from "../../core/remote/redis/target.ts";

const SLICE_MS = 20;
const LAYER_BYTES = 16 << 20;
/** The delay before a failed copy starts over. */
export const RETRY_MS = 3000;

/** Copies the cluster into the target, and resolves with whether the two are equal at the end. */
export async function copy(
  context: Context,
  client: Client,
  options: TargetOptions,
  stop: AbortSignal | FinalExport | undefined,
): Promise<boolean> {
  const io = withProgressLines(context.io);
  using target = new RedisTarget(options, (text) => io.err(`warning: ${text}`));
  using listener = new CopyReport(io, addressOf(options.endpoint), await keysExpected(io, client));
  await target.open();
  if (stop instanceof FinalExport && target.versioned !== undefined) {
    await stop.raiseVersions(target.versioned);
  }
  return await copyCluster({
    client,
    target,
    listener,
    stop,
    timeoutMs: options.timeoutMs,
    layout: (await client.ring()).settings,
    pacer: new Pacer(systemClock, SLICE_MS),
    spilling: { open: openNameless, memoryBytes: LAYER_BYTES },
  }).catch((error) => {
    listener.failed();
    throw error;
  });
}
