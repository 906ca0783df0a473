/** What `kv import --follow` runs, on the simulated ports. */

import { createClient } from "../../../core/client/client.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import type { Address, World } from "../../../core/platform/ports.ts";
import { addressOf, type Endpoint } from "../../../core/remote/endpoint.ts";
import { importReplayer } from "../../../core/remote/replicaof/cluster.ts";
import { PsyncFollower } from "../../../core/remote/replicaof/follower.ts";
import type { PsyncPorts } from "../../../core/remote/replicaof/ports.ts";
import { ClusterFollower, clusterReplayer } from "../../../core/remote/replicaof/redis_cluster/follower.ts";
import { Surveyor } from "../../../core/remote/replicaof/redis_cluster/survey.ts";
import { Status } from "../../../core/remote/replicaof/status.ts";
import type { Program } from "../machine.ts";
import { SimDisk } from "../world/disk.ts";
import { SimSockets } from "../world/sockets.ts";
import type { Primary } from "./primary.ts";
import type { RedisCluster } from "./redis_cluster.ts";

const LOGIN: Omit<Endpoint, "host" | "port"> = {
  kind: "redis",
  user: undefined,
  password: undefined,
  tls: undefined,
  database: undefined,
  advice: { password: "", tls: "", ca: "", certificate: "" },
};

export class SimFollower implements Program {
  readonly #ended = Promise.withResolvers<undefined>();
  readonly stopped = this.#ended.promise;
  readonly #stop = new AbortController();

  /** @param gaveUp is told of a fault that the follower does not try to get past */
  constructor(
    private readonly world: World,
    private readonly masters: readonly Address[],
    private readonly source: { readonly primary: Primary; readonly redisCluster: RedisCluster | undefined },
    private readonly gaveUp: (reason: string) => void,
  ) {}

  async start(): Promise<void> {
    const follower = await this.#makeFollower();
    follower.run()
      .catch((error) => this.gaveUp(messageOf(error)))
      .finally(() => this.#ended.resolve(undefined));
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.stopped;
  }

  async #makeFollower(): Promise<PsyncFollower | ClusterFollower> {
    const { world, masters, source: { primary: { address }, redisCluster } } = this;
    const client = createClient({ ...world, masters });
    const endpoint = { ...LOGIN, ...splitAddress(address) };
    const status = new Status({ err: (line) => world.log("info", line) }, world.clock);
    const parts = { ports: portsOf(world), status, signal: this.#stop.signal };
    if (redisCluster === undefined) {
      const replayer = await importReplayer(client, address, false);
      return new PsyncFollower({ ...parts, replayer, endpoint: () => endpoint });
    }
    const surveyor = new Surveyor(redisCluster.nodesFor(world.clock), endpoint);
    const replayer = await clusterReplayer(client, address, await surveyor.survey(), false);
    return new ClusterFollower({ ...parts, replayer, endpoint, surveyor });
  }
}

function portsOf(world: World): PsyncPorts {
  const sockets = new SimSockets(world);
  return {
    clock: world.clock,
    // A disk of its own, so that the file is gone with its process.
    budgetBytes: Infinity,
    openScratch: () => new SimDisk(world.clock, world.random).open("/scratch", "new"),
    checkSource: () => Promise.resolve({}),
    connect: (endpoint, receiver) => sockets.connect(addressOf(endpoint), receiver),
  };
}
