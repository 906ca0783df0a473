/** What following a Redis needs of the world. `system.ts` has the real implementation. */

import type { Endpoint, HostPort, SourceConf } from "../endpoint.ts";
import type { ClusterNode } from "../redis/layout.ts";
import type { JsonDialect } from "../../keyspace/json/dialect.ts";
import type { Clock, DiskFile } from "../../platform/ports.ts";
import type { ByteReceiver, ByteStream } from "../../platform/sockets.ts";

/** A connection to the source. Its writes are small, and never wait. */
export type SourceStream = Pick<ByteStream, "write" | "destroy">;

/** What a source tells of its modules and their defaults. */
export interface SourceModules extends Pick<SourceConf, "bloomDefaults" | "streamWindow"> {
  readonly jsonDialect?: JsonDialect | undefined;
}

export interface PsyncPorts {
  readonly clock: Clock;
  /** Opens an empty temporary file, which is gone when it is closed or the process dies. */
  readonly openScratch: () => DiskFile;
  /** The memory budget of this process. */
  readonly budgetBytes: number;
  /**
   * Rejects if the source cannot be reached, or has no single stream with all its keys.
   */
  checkSource(endpoint: Endpoint): Promise<SourceModules>;
  /** Connects to the source. The stream takes writes at once, and a failure to connect is reported by `closed`. */
  connect(endpoint: Endpoint, receiver: Pick<ByteReceiver, "data" | "closed">): SourceStream;
}

/** What one node of a Redis Cluster says of the cluster, and of its own replication stream. */
export interface NodeView {
  readonly nodes: readonly ClusterNode[];
  readonly replicationId: string;
  /** The end of the stream. */
  readonly offset: number;
}

/** Questions to the nodes of a Redis Cluster. Each rejects with a `KvError` if the node does not answer. */
export interface SourceNodes {
  viewOf(node: HostPort): Promise<NodeView>;
  settingsOf(node: HostPort): Promise<SourceModules & { maxmemory: number }>;
  /** Resolves with the code of the node's function libraries. It warns if the user may not list them. */
  librariesOf(node: HostPort, warn: (text: string) => void): Promise<string[]>;
  /** Resolves with the names of the node's search indexes, or with undefined if it does not list them. */
  indexNamesOf(node: HostPort): Promise<string[] | undefined>;
}
