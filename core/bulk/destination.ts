/** The cluster that an import, a restore or a bring-back writes to. */

import { isDistant } from "./entry.ts";
import type { Limits } from "./limits.ts";
import type { Client } from "../client/api.ts";
import type { KeyLayout } from "../platform/limits.ts";
import type { Clock, DiskFile, World } from "../platform/ports.ts";
import { SKEW_MS } from "../platform/timing.ts";
import { RedisCalls } from "../router/calls.ts";
import { createRouter } from "../router/router.ts";

interface Options extends Pick<World, "clock" | "random">, Limits {
  /** The timeout of each call, in place of the client's. */
  readonly timeoutMs: number;
  /** Opens a temporary file. */
  readonly openScratch: () => DiskFile;
  /** The memory budget of this process. */
  readonly budgetBytes: number;
}

/** The cluster that a load writes to, with its limits. Its connections close with its client. */
export interface Destination extends Options {
  readonly client: Client;
  readonly redis: RedisCalls;
  readonly layout: KeyLayout;
  /**
   * Whether the clocks of the nodes agree with this machine's. Expiry times are then written as dates, and stay exact.
   * Otherwise they are written as TTLs, which begin when the owner runs the write.
   */
  readonly sharesClock: boolean;
}

/** Makes a destination of the client's cluster. It opens no connection for Redis commands until one is sent. */
export async function destinationOf(client: Client, options: Options): Promise<Destination> {
  const ring = await client.ring();
  const { timeoutMs } = options;
  let redis: RedisCalls | undefined;
  return {
    ...options,
    client,
    layout: ring.settings,
    sharesClock: await sharesClock(client, options.clock),
    get redis() {
      return redis ??= new RedisCalls(client, client.attach((own) => createRouter({ ...own, timeoutMs })));
    },
  };
}

/** Whether the clocks of all nodes that reply agree with this machine's. */
async function sharesClock(client: Client, clock: Clock): Promise<boolean> {
  const askedMs = clock.wallMs();
  const { servers } = await client.status();
  const repliedMs = clock.wallMs();
  const nodes = servers.flatMap(({ reply }) => reply === undefined || reply.role === "master" ? [] : [reply]);
  const agrees = (wallMs = NaN) => askedMs - SKEW_MS <= wallMs && wallMs <= repliedMs + SKEW_MS;
  return nodes.length > 0 && nodes.every(({ wallMs }) => agrees(wallMs));
}

/** Whether this time of expiry is written as a date, which needs a Redis command. */
export function isDated(to: Destination, expiresMs: number | undefined): expiresMs is number {
  return expiresMs !== undefined && (to.sharesClock || isDistant(expiresMs, to.clock));
}
