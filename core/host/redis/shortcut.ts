/** The way from a front end to the nodes of its own process. */

import type { Address, Transport } from "../../platform/ports.ts";
import { databases } from "../../rpc/messages.ts";
import { presentToken, type Token } from "../../rpc/options.ts";
import { redis } from "../../rpc/server_messages.ts";
import type { ServerTransport } from "../../rpc/transport.ts";

/** The transports of the nodes that run in this process, by their addresses in the ring. */
export type LocalNodes = ReadonlyMap<Address, ServerTransport>;

/**
 * The RPC methods that bypass the network if their node is in this process. INFO, DBSIZE, SCAN, FT.SEARCH and their
 * relatives call them.
 */
const LOCAL_CALLS = [
  databases.scan,
  databases.sizes,
  databases.usage,
  databases.indexes,
  databases.search,
  databases.cursor,
]
  .map(({ path }) => path);

/** Wraps a transport so that commands for a node of this process need no socket and no encoding. */
export function withShortcut(transport: Transport, local: LocalNodes, token: Token): Transport {
  return {
    ...transport,
    call(to, method, request, timeoutMs) {
      const node = LOCAL_CALLS.includes(method.path) ? local.get(to) : undefined;
      return node?.localCall(method, request, timeoutMs, presentToken(token)) ??
        transport.call(to, method, request, timeoutMs);
    },
    stream(to, method, replies) {
      const node = method.path === redis.run.path ? local.get(to) : undefined;
      return node?.localStream(method, replies, presentToken(token)) ?? transport.stream(to, method, replies);
    },
  };
}
