/** `kv server` as the replica of a Redis. The ring names the source, and the machine that owns slot 0 follows it. */

import type { ServerParts } from "./parts.ts";
import type { Client } from "../client/api.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import type { Endpoint } from "../remote/endpoint.ts";
import type { PsyncPorts } from "../remote/replicaof/ports.ts";
import { followedBy } from "../ring/following.ts";
import { ownerAddress } from "../ring/ring.ts";
import { isOutage, Replayer } from "../router/replay.ts";
import { Trouble } from "../platform/troubles.ts";
import type { Following } from "../../proto/gen/kv/v1/ring.ts";

const POLL_MS = 500;

/** How this machine reaches the Redis that the cluster follows. */
export interface Upstream {
  /** The address that the directive `replicaof` names, if it is given. */
  readonly declared: string | undefined;
  /**
   * Opens the I/O interfaces that are needed to replicate from the Redis. Resolves with undefined while the process
   * cannot do so yet, and is then called again.
   */
  openPorts(): Promise<PsyncPorts | undefined>;
  endpointOf(source: string): Endpoint;
}

export function hasOwnData(source: string, content: string): KvError {
  return new KvError(
    "refused",
    `replicaof names ${source}, whose data would replace the ${content} that kv has. Start without that ` +
      "directive. To replace the data, then send the command REPLICAOF",
  );
}

/**
 * Makes the cluster a replica of the Redis that `replicaof` names, and replays that Redis' writes while this machine
 * owns slot 0.
 */
export class PsyncReplica {
  /** Aborts the following. It is defined while this machine follows the source. */
  #running: AbortController | undefined;
  /**
   * The ring's `following.writer` under which replication from the Redis has failed, and is not retried. REPLICAOF or a
   * restart tries again.
   */
  #stopped: string | undefined;

  constructor(private readonly upstream: Upstream, private readonly parts: ServerParts) {}

  /**
   * Applies the directive `replicaof`, and resolves when it is in force, with a function that stops the following in
   * this process.
   */
  async start(): Promise<() => Promise<void>> {
    const { node, clock } = this.parts;
    const waiting = new Trouble(this.parts, "start");
    try {
      while (!await this.#applyDirective(waiting)) await clock.sleep(POLL_MS);
    } finally {
      waiting.clear();
    }
    const failure = new Trouble(this.parts, "following");
    const stopPolls = clock.every(POLL_MS, () => {
      const { ring } = node;
      const following = ring?.following;
      if (following?.runner !== "server" || ownerAddress(ring!, 0) !== node.address) {
        failure.clear();
        return this.#running?.abort();
      }
      if (this.#running !== undefined || following.writer === this.#stopped) return;
      failure.clear();
      const { signal } = this.#running = new AbortController();
      this.#follow(following, signal)
        .catch((error) => failure.report(error))
        .finally(() => this.#running = undefined);
    });
    return () => {
      stopPolls();
      failure.clear();
      this.#running?.abort();
      return Promise.resolve();
    };
  }

  /**
   * Makes the cluster follow the directive's source. Resolves with false if the caller must try again. The directive
   * never deletes data: one that was forgotten after the switch is ignored, and any other stops the start.
   */
  async #applyDirective(waiting: Trouble): Promise<boolean> {
    const { node, tell } = this.parts;
    const source = this.upstream.declared;
    const following = node.ring?.following;
    if (source === undefined || following?.source === source) return true;
    // Another source would replace all keys, and the restart of a follower must change nothing.
    if (following !== undefined && ownerAddress(node.ring!, 0) !== node.address) {
      tell(
        `warning: replicaof is ignored, since the cluster follows ${following.source}. REPLICAOF changes that`,
      );
      return true;
    }
    const { contentOf, replayParts } = await import("../remote/replicaof/cluster.ts");
    using cleanup = new DisposableStack();
    const parts = replayParts(await this.#connect(cleanup));
    const replayer = new Replayer(parts, { source, runner: "server" }, following);
    try {
      const content = following === undefined ? await contentOf(parts) : undefined;
      if (content === undefined) {
        await replayer.takeOver();
        return true;
      }
      const latest = await parts.client.admin.latestRing();
      // Another machine has begun to follow, and the content may be its work.
      if (latest.following !== undefined) return false;
      if (!followedBy(latest).includes(source)) throw hasOwnData(source, content);
      tell(
        `warning: replicaof is ignored, since kv has ${content} of its own, and has ended following ${source}. ` +
          "Remove the line. The command REPLICAOF replaces the data",
      );
      return true;
    } catch (error) {
      if (!isOutage(error) && !replayer.isReplaced) throw error;
      waiting.report(`replicaof cannot be applied yet: ${messageOf(error)}`);
      return false;
    }
  }

  async #follow(following: Following, signal: AbortSignal): Promise<void> {
    const { log } = this.parts;
    const ports = await this.upstream.openPorts();
    if (ports === undefined) return;
    const { replayParts } = await import("../remote/replicaof/cluster.ts");
    const { PsyncFollower } = await import("../remote/replicaof/follower.ts");
    const { Status } = await import("../remote/replicaof/status.ts");
    using cleanup = new DisposableStack();
    const { source } = following;
    const replayer = new Replayer(replayParts(await this.#connect(cleanup)), {
      source,
      runner: "server",
    }, following);
    const status = new Status(
      { err: (line) => log("info", line, {}) },
      ports.clock,
      (text) => log("warn", text, {}),
    );
    try {
      await new PsyncFollower({
        ports,
        replayer,
        status,
        endpoint: () => this.upstream.endpointOf(source),
        signal,
      })
        .run();
    } catch (error) {
      this.#stopped = replayer.writer;
      throw error;
    }
  }

  async #connect(cleanup: DisposableStack): Promise<Client> {
    return cleanup.adopt(await this.parts.connect(), (client) => client.close());
  }
}
