/** `kv server` as the replica of a Redis. The ring names the source, and the machine that owns slot 0 follows it. */

import { readCaDirectory } from "./ca_files.ts";
import { clientOptionsOf, pathOf, type Plan, presentConf } from "./plan.ts";
import type { Endpoint, EndpointTls } from "../../core/remote/endpoint.ts";
import type { Client } from "../../core/client/api.ts";
import { sourceAddress } from "../../core/frontend/config/values.ts";
import type { Conf } from "../../core/frontend/parameters.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import { splitAddress } from "../../core/platform/address.ts";
import { hasSpareDescriptors } from "../../core/platform/descriptors.ts";
import { certificatesToPem } from "../../core/platform/certificates/pem.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import type { World } from "../../core/platform/ports.ts";
import { readTextFile } from "../../core/platform/text_input.ts";
import { ownerAddress } from "../../core/ring/ring.ts";
import { isOutage, Replayer } from "../../core/router/replay.ts";
import type { Following } from "../../proto/gen/kv/v1/ring.ts";

const POLL_MS = 500;
const ADVICE = {
  password: "Set masterauth",
  tls: "set tls-replication yes",
  ca: "tls-ca-cert-file",
  certificate: "tls-client-cert-file and tls-client-key-file",
};

export class PsyncReplica {
  /** Defined while it follows. */
  #running: AbortController | undefined;
  /** The writer that has met a fault. REPLICAOF or a restart tries again. */
  #stopped: string | undefined;

  constructor(private readonly plan: Plan) {}

  /** Resolves when the directive is in force, with what stops the following in this process. */
  async start(node: DataNode, { clock, log }: World): Promise<() => Promise<void>> {
    while (!await this.#applyDirective(node)) await clock.sleep(POLL_MS);
    const stopPolls = clock.every(POLL_MS, () => {
      const { ring } = node;
      const following = ring?.following;
      if (following?.runner !== "server" || ownerAddress(ring!, 0) !== node.address) {
        return this.#running?.abort();
      }
      if (this.#running !== undefined || following.writer === this.#stopped) return;
      const { signal } = this.#running = new AbortController();
      this.#follow(node, following, log, signal)
        .catch((error) =>
          log("error", "following has stopped, and writes are still refused", { error: messageOf(error) })
        )
        .finally(() => this.#running = undefined);
    });
    return () => {
      stopPolls();
      this.#running?.abort();
      return Promise.resolve();
    };
  }

  /** False: try again. A directive that was forgotten after the switch must not delete what has been written since. */
  async #applyDirective(node: DataNode): Promise<boolean> {
    const { conf: { replicaof: [host = "", port = ""] }, io } = this.plan;
    const source = sourceAddress(host, port);
    const following = node.ring?.following;
    if (source === undefined || following?.source === source) return true;
    // Another source would replace all keys, and the restart of a follower must change nothing.
    if (following !== undefined && ownerAddress(node.ring!, 0) !== node.address) {
      io.err(
        `warning: replicaof is ignored, since the cluster follows ${following.source}. REPLICAOF changes that`,
      );
      return true;
    }
    const { contentOf, replayParts } = await import("../../core/remote/replicaof/cluster.ts");
    using cleanup = new DisposableStack();
    const parts = replayParts(await this.#connect(node, cleanup));
    const replayer = new Replayer(parts, { source, runner: "server" }, following);
    try {
      const content = following === undefined ? await contentOf(parts) : undefined;
      if (content === undefined) await replayer.takeOver();
      else {io.err(
          `warning: replicaof is ignored, since kv has ${content} of its own. The command REPLICAOF replaces them`,
        );}
      return true;
    } catch (error) {
      if (isOutage(error) || replayer.isReplaced) return false;
      throw error;
    }
  }

  async #follow(node: DataNode, following: Following, log: World["log"], signal: AbortSignal): Promise<void> {
    // Deno would remember a failed import for good. The next poll tries again.
    if (!hasSpareDescriptors()) return;
    const { replayParts } = await import("../../core/remote/replicaof/cluster.ts");
    const { PsyncFollower } = await import("../../core/remote/replicaof/follower.ts");
    const { Status } = await import("../../core/remote/replicaof/status.ts");
    const { systemPsyncPorts } = await import("../../core/remote/replicaof/system.ts");
    using cleanup = new DisposableStack();
    const { source } = following;
    const ports = systemPsyncPorts(this.plan.config.timeoutMs);
    const replayer = new Replayer(replayParts(await this.#connect(node, cleanup)), {
      source,
      runner: "server",
    }, following);
    const status = new Status(
      { err: (line) => log("info", line, {}) },
      ports.clock,
      (text) => log("warn", text, {}),
    );
    try {
      await new PsyncFollower({ ports, replayer, status, endpoint: () => this.#endpointOf(source), signal })
        .run();
    } catch (error) {
      this.#stopped = replayer.writer;
      throw error;
    }
  }

  async #connect(node: DataNode, cleanup: DisposableStack): Promise<Client> {
    const { connect } = await import("../../core/client/connect.ts");
    return cleanup.adopt(connect(node.address, clientOptionsOf(this.plan)), (client) => client.close());
  }

  #endpointOf(source: string): Endpoint {
    const { plan } = this;
    const user = plan.parameters.get("masteruser") || undefined;
    const password = plan.parameters.get("masterauth") || undefined;
    return {
      kind: "redis",
      ...splitAddress(source),
      user,
      password,
      tls: replicationTls(presentConf(plan)),
      database: undefined,
      silentSecondsMax: () => plan.parameters.get("repl-timeout"),
      advice: ADVICE,
    };
  }
}

/**
 * The files are read for each connection.
 *
 * @throws KvError `unavailable`, so that it is tried again: a renewal may just be replacing them
 */
function replicationTls(conf: Conf): EndpointTls | undefined {
  if (conf["tls-replication"] === "no") return undefined;
  const paths = Object.entries({
    ca: pathOf({ conf }, "tls-ca-cert-file"),
    cert: pathOf({ conf }, "tls-client-cert-file") ?? pathOf({ conf }, "tls-cert-file"),
    key: pathOf({ conf }, "tls-client-key-file") ?? pathOf({ conf }, "tls-key-file"),
  });
  try {
    const files: EndpointTls = Object.fromEntries(
      paths.flatMap(([name, path]) => path ? [[name, readTextFile(path)]] : []),
    );
    const directory = pathOf({ conf }, "tls-ca-cert-dir");
    if (directory === undefined) return files;
    const ca = [files.ca, certificatesToPem(readCaDirectory(directory))].filter(Boolean).join("\n");
    if (ca === "") {
      throw new Error(`${directory} has no certificate under a hashed name: run openssl rehash on it`);
    }
    return { ...files, ca };
  } catch (cause) {
    throw new KvError("unavailable", messageOf(cause), {}, { cause });
  }
}
