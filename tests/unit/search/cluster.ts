/** A simulated cluster, with a front end's way to search it. */

import type { Client } from "../../../core/client/api.ts";
import type { QueryKind } from "../../../core/keyspace/redis/search/queries.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { joined } from "../../../core/platform/bytes.ts";
import { Searches } from "../../../core/router/search.ts";
import type { Machine } from "../../sim/machine.ts";
import { plain, world } from "../router/world.ts";

export async function searchable(config: Parameters<typeof world>[0]) {
  const base = await world(config);
  const { client, ports, run, call, stage } = base;
  /** What the front end gets for its questions. A test may replace it. */
  const wire = {
    search:
      ((question, options) => client.databases.search(question, options)) as Client["databases"]["search"],
  };
  const databases: Partial<Client["databases"]> = {
    indexes: (key, options) => client.databases.indexes(key, options),
    search: (question, options) => wire.search(question, options),
  };
  const searches = new Searches({ databases, ring: () => client.ring() } as Client, ports, {
    timeoutMs: 20_000,
  });
  const replyTo = async (kind: QueryKind, args: readonly string[]) =>
    joined(await run(searches.run(kind, "idx", args, 2)));
  return {
    ...base,
    wire,
    replyTo,
    machines: stage.cluster.nodes as readonly Machine<DataNode>[],
    /** Searches the index `idx`, and returns the reply as text. */
    search: async (words: string) => plain(await replyTo("search", words.split(" "))),
    /** Runs one command for each number from 0 on. */
    async repeat(count: number, commandOf: (i: number) => string) {
      for (let from = 0; from < count; from += 100) {
        await call(
          Array.from({ length: Math.min(100, count - from) }, (_, i) => commandOf(from + i)).join("; "),
        );
      }
    },
  };
}
