/** What the flags mean for the commands that copy many keys. */

import { type Context, flag } from "../framework/command.ts";
import { KeyList } from "../../core/bulk/key_list.ts";
import { type Destination, destinationOf } from "../../core/bulk/destination.ts";
import type { Limits } from "../../core/bulk/limits.ts";
import type { Client } from "../../core/client/api.ts";
import { systemClock, systemRandom } from "../../core/platform/system.ts";

/** Of millions of writes, some meet a stall or a failover, and a copy that stops must start over. */
const WRITE_TIMEOUT_MS = 60_000;

export const verboseFlag = flag("verbose", "name all keys that a message is about, not only the first few");

export function keyList({ io, flags }: Context): KeyList {
  return new KeyList((line) => io.err(line), flags.boolean("verbose"));
}

export function copyTimeoutMs({ typed, config }: Context): number {
  return "timeout-ms" in typed ? config.timeoutMs : Math.max(config.timeoutMs, WRITE_TIMEOUT_MS);
}

export function destinationFor(
  context: Context,
  client: Client,
  limits: Limits,
): Promise<Destination> {
  const timeoutMs = copyTimeoutMs(context);
  return destinationOf(client, { ...limits, timeoutMs, clock: systemClock, random: systemRandom });
}
