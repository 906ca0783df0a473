/** One attempt to copy the cluster into a server of Redis' protocol. */

import { abortable, onAbort } from "../../core/client/abort.ts";
import { Pacer } from "../../core/platform/pacer.ts";
import { checkRoom } from "./limit.ts";
import { CopyReport } from "./report.ts";
import { keysExpected, withProgressLines } from "../bulk/progress.ts";
import type { Context } from "../framework/command.ts";
import { FinalExport } from "../../core/bulk/outbound/final.ts";
import { copyCluster, type CopyJob } from "../../core/bulk/outbound/follow.ts";
import type { Client } from "../../core/client/api.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { systemClock } from "../../core/platform/system.ts";
import { addressOf } from "../../core/remote/endpoint.ts";
import { RedisTarget, type TargetOptions } from "../../core/remote/redis/target.ts";
import type { LimitLease } from "../../core/remote/redis/target_limit.ts";

const SLICE_MS = 20;
const LAYER_BYTES = 8 << 20;
/** The delay before a failed copy starts over. */
export const RETRY_MS = 3000;

/** The target of an export, through all its attempts. */
export interface Destination {
  readonly options: TargetOptions;
  /** It is defined if the target is kv, and gets all databases. */
  readonly lease: LimitLease | undefined;
}

/** Connects to the target of an attempt. The signal ends the wait for that. */
export async function openTarget(
  { io }: Context,
  { options, lease }: Destination,
  signal?: AbortSignal,
): Promise<RedisTarget> {
  // Evictions count from the connection on.
  const held = lease?.hold() ?? Promise.resolve();
  await (signal === undefined ? held : abortable(held, signal));
  using opened = new DisposableStack();
  const target = opened.use(new RedisTarget(options, (text) => io.err(`warning: ${text}`)));
  await target.open().finally(onAbort(signal, () => target[Symbol.dispose]()));
  opened.move();
  return target;
}

interface Course extends Pick<CopyJob, "stop">, Pick<Destination, "lease"> {
  /** A signal that ends the copy at once. */
  readonly signal?: AbortSignal;
  /** Whether each round is read back. */
  readonly verifies?: boolean;
}

/** Copies the cluster into the target, and resolves with whether the two are equal at the end. */
export async function copy(
  context: Context,
  client: Client,
  target: RedisTarget,
  { stop, lease, signal, verifies }: Course,
): Promise<boolean> {
  const io = withProgressLines(context.io);
  const { options } = target;
  using listener = new CopyReport(io, addressOf(options.endpoint), await keysExpected(io, client));
  const isFinal = stop instanceof FinalExport;
  return await copyCluster({
    client,
    target,
    reader: verifies ? target : undefined,
    listener,
    stop,
    async endRound() {
      if (lease?.isHeld) await checkRoom(client, target, isFinal);
      if (isFinal) await target.awaitIndexes(listener.building);
    },
    timeoutMs: options.timeoutMs,
    layout: (await client.ring()).settings,
    pacer: new Pacer(systemClock, SLICE_MS, signal),
    spilling: { open: openNameless, memoryBytes: LAYER_BYTES },
  }).catch((error) => {
    listener.failed();
    throw error;
  });
}
