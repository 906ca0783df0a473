/** What following a Redis needs of the world. `system.ts` has the real implementation. */

import type { Endpoint } from "../endpoint.ts";
import type { JsonDialect } from "../../keyspace/json/dialect.ts";
import type { Clock, DiskFile } from "../../platform/ports.ts";
import type { ByteReceiver, ByteStream } from "../../platform/sockets.ts";

/** A connection to the source. Its writes are small, and never wait. */
export type SourceStream = Pick<ByteStream, "write" | "destroy">;

export interface PsyncPorts {
  readonly clock: Clock;
  /** Opens an empty temporary file, which is gone when it is closed or the process dies. */
  readonly openScratch: () => DiskFile;
  /** The memory budget of this process. */
  readonly budgetBytes: number;
  /**
   * Rejects if the source cannot be reached, or has no single stream with all its keys. Resolves with its JSON module, if
   * it tells.
   */
  checkSource(endpoint: Endpoint): Promise<JsonDialect | undefined>;
  /** Connects to the source. The stream takes writes at once, and a failure to connect is reported by `closed`. */
  connect(endpoint: Endpoint, receiver: Pick<ByteReceiver, "data" | "closed">): SourceStream;
}
