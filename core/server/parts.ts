/** What the parts of a server need from the process that runs it. */

import type { Client } from "../client/api.ts";
import type { DataNode } from "../node/data_node.ts";
import { known } from "../platform/assert.ts";
import { type Address, isRefusal, type World } from "../platform/ports.ts";
import type { Ring } from "../ring/ring.ts";

/** A server whose node is ready. */
export interface ServerParts extends Pick<World, "clock" | "random" | "disk" | "log"> {
  readonly node: DataNode;
  /** kv's data directory, which contains those of the node and of the coordinator. */
  readonly directory: string;
  readonly isAlone: boolean;
  /** Opens a client of the cluster, with the rights of a server. */
  readonly connect: (loader?: string) => Promise<Client>;
  /** Prints a line for the operator, whatever the log level is. */
  readonly tell: (line: string) => void;
}

/** Opens a client of the cluster through a node. `loader` is the ID under which the client loads a new cluster. */
export type Connect = (node: Address, loader?: string) => Promise<Client>;

/** Returns the ring of the server's node, which has one once it is ready. */
export function ringOf({ node }: { readonly node: Pick<DataNode, "ring"> }): Ring {
  return known(node.ring, "the ring of a node that is ready");
}

/**
 * Runs `record`, and only warns if the disk refuses it: a server must start with a full disk too. Without the new
 * record, its next start decides again.
 */
export async function recordIfPossible(
  { log }: Pick<World, "log">,
  record: () => Promise<void>,
): Promise<void> {
  try {
    await record();
  } catch (error) {
    if (!isRefusal(error)) throw error;
    log("warn", "the record of this start's directives was not saved", { error: error.message });
  }
}

/** Runs the work with a new client, and closes that afterwards. */
export async function withClient<T>(
  { connect }: Pick<ServerParts, "connect">,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const client = await connect();
  try {
    return await work(client);
  } finally {
    client.close();
  }
}
