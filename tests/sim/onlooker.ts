/** Looks at the servers at random moments, as Prometheus, probes, `kv status`, the console and `INFO` do. */

import type { ClusterStatus } from "../../core/client/api.ts";
import { overviewOf } from "../../core/console/overview.ts";
import { Past } from "../../core/console/past.ts";
import { healthMetrics } from "../../core/health/metrics.ts";
import { statusDocuments } from "../../core/health/status_documents.ts";
import type { Master } from "../../core/master/master.ts";
import { DataNode } from "../../core/node/data_node.ts";
import { looking } from "../../core/platform/assert.ts";
import { textOf } from "../../core/platform/metrics.ts";
import { type Address, MEMBER, type World } from "../../core/platform/ports.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";
import { RedisClient } from "./transactions/redis_client.ts";
import type { SeededRandom } from "./world/random.ts";
import type { Scheduler } from "./world/scheduler.ts";
import { SimSockets } from "./world/sockets.ts";

/** The share of the events after which the servers are looked at. Events crowd where the state changes. */
const LOOK_SHARE = 0.002;
/** The share of the looks that go on to the verdict and the console's page, which cost more. */
const PAGE_SHARE = 0.25;
const INFO_PAUSE_MS_MAX = 4000;
const REACH = { hasTls: false, hasPassword: false, redis: undefined, host: "localhost" };
/** How a front end reports a failed assertion, or another exception. */
const BUG = /this must be|internal error|Cannot read prop/i;

export interface Sights {
  readonly scheduler: Scheduler;
  /** The masters and nodes whose processes run now, in whatever state. */
  servers(): readonly (Master | DataNode)[];
  violated(what: string): void;
}

export class Onlooker {
  readonly #past = new Past();

  constructor(private readonly sights: Sights, private readonly random: SeededRandom) {}

  /** Looks between two events of the run from now on. That sends no message, so it reaches a server that is cut off too. */
  start(): void {
    const { scheduler } = this.sights;
    const { afterStep } = scheduler;
    scheduler.afterStep = (process) => {
      afterStep(process);
      if (this.random.chance(LOOK_SHARE)) this.look(this.random.chance(PAGE_SHARE));
    };
  }

  look(withPages: boolean): void {
    try {
      looking(() => {
        const servers = this.sights.servers();
        const replies = servers.flatMap((server) => lookAt(server) ?? []);
        const rings = servers.flatMap((server) => server instanceof DataNode ? server.ring ?? [] : []);
        if (withPages) this.#show(statusOf(rings.length > 0 ? this.random.pick(rings) : undefined, replies));
      });
    } catch (error) {
      this.sights.violated(`a look at the servers has failed: ${(error as Error).stack}`);
    }
  }

  /**
   * Keeps sending INFO to these Redis ports, from a process that no fault ends. It may get an error, but not that of a bug.
   *
   * @param logins the commands that a connection sends first
   */
  async keepAsking(
    world: World,
    ports: () => readonly Address[],
    logins: readonly string[][] = [],
  ): Promise<void> {
    const sockets = new SimSockets(world);
    for (;;) {
      await world.clock.sleep(this.random.below(INFO_PAUSE_MS_MAX));
      if (ports().length === 0) continue;
      const redis = new RedisClient(sockets, this.random.pick(ports()));
      for (const reply of redis.pipeline([...logins, ["INFO", "everything"]])) {
        reply.catch(({ message }) =>
          BUG.test(message) && this.sights.violated(`INFO has failed: ${message}`)
        );
      }
      world.clock.after(INFO_PAUSE_MS_MAX, () => redis.close());
    }
  }

  #show(status: ClusterStatus): void {
    const { nowMs } = this.sights.scheduler;
    this.#past.addStatus(status, nowMs);
    textOf(healthMetrics(status));
    JSON.stringify([statusDocuments(status), overviewOf(status, this.#past, REACH, nowMs)]);
  }
}

/** Scrapes and probes the server. Returns its status, unless it does not listen yet. */
function lookAt(server: Master | DataNode): StatusReply | undefined {
  textOf(server.metrics());
  void (server.isReady && server instanceof DataNode && server.hasRejoined);
  return server.hasListened ? server.status(MEMBER) : undefined;
}

function statusOf(ring: Ring | undefined, replies: readonly StatusReply[]): ClusterStatus {
  const servers = replies.map((reply) => {
    const isIt = ({ address }: { readonly address: Address }) => address === reply.address;
    return {
      address: reply.address,
      node: ring?.nodes.find(isIt),
      standby: ring?.standbys.some(isIt) ?? false,
      reply,
    };
  });
  return { ring, servers };
}
