/** The transport of a server process: it makes calls, and it listens. */

import type { Transport } from "../platform/ports.ts";
import { clientTransport } from "./client.ts";
import type { Keepalive, TransportOptions } from "./options.ts";
import { RpcServer } from "./server.ts";

/** A server notices within 3 s that another one has gone silent. */
const SERVER_KEEPALIVE: Keepalive = { periodMs: 2000, timeoutMs: 1000 };

/** gRPC and direct streams, with TLS if there are certificates. */
export function grpcTransport(options: TransportOptions): Transport {
  return {
    ...clientTransport({ keepalive: SERVER_KEEPALIVE, ...options }),
    async listen(address, bind, access) {
      options.certificates?.checkServer();
      const server = new RpcServer(options, access);
      bind(server);
      return await server.listen(address);
    },
  };
}
