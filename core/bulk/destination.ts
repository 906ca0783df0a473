/** The cluster that an import, a restore or a bring-back writes to. */

import type { Limits } from "./limits.ts";
import type { Client } from "../client/api.ts";
import type { DiskFile, World } from "../platform/ports.ts";
import { TRANSACTIONS_LEVEL } from "../ring/ring.ts";
import { RedisCalls } from "../router/calls.ts";
import { createRouter } from "../router/router.ts";

interface Options extends Pick<World, "clock" | "random">, Limits {
  /** Of each call, in place of the client's. */
  readonly timeoutMs: number;
  /** Opens a temporary file. */
  readonly openScratch: () => DiskFile;
}

/** It ends with its client. */
export interface Destination extends Options {
  readonly client: Client;
  readonly redis: RedisCalls;
  readonly slots: number;
  /** False: it has older servers, which store only strings of database 0. */
  readonly hasTypes: boolean;
}

/** Opens no connection for Redis commands until one is sent. */
export async function destinationOf(client: Client, options: Options): Promise<Destination> {
  const { slots, level } = await client.ring();
  const { timeoutMs } = options;
  let redis: RedisCalls | undefined;
  return {
    ...options,
    client,
    slots: slots.length,
    hasTypes: level >= TRANSACTIONS_LEVEL,
    get redis() {
      return redis ??= new RedisCalls(client, client.attach((own) => createRouter({ ...own, timeoutMs })));
    },
  };
}
