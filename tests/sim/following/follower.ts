/** What `kv import --follow` runs, on the simulated ports. */

import { createClient } from "../../../core/client/client.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import type { Address, World } from "../../../core/platform/ports.ts";
import { addressOf, type Endpoint } from "../../../core/remote/endpoint.ts";
import { importReplayer } from "../../../core/remote/replicaof/cluster.ts";
import { PsyncFollower } from "../../../core/remote/replicaof/follower.ts";
import type { PsyncPorts } from "../../../core/remote/replicaof/ports.ts";
import { Status } from "../../../core/remote/replicaof/status.ts";
import type { Program } from "../machine.ts";
import { SimDisk } from "../world/disk.ts";
import { SimSockets } from "../world/sockets.ts";
import { PRIMARY_ADDRESS } from "./primary.ts";

const ENDPOINT: Endpoint = {
  kind: "redis",
  ...splitAddress(PRIMARY_ADDRESS),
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
    private readonly gaveUp: (reason: string) => void,
  ) {}

  async start(): Promise<void> {
    const { world, masters } = this;
    const replayer = await importReplayer(createClient({ ...world, masters }), PRIMARY_ADDRESS, false);
    const follower = new PsyncFollower({
      ports: portsOf(world),
      replayer,
      status: new Status({ err: (line) => world.log("info", line) }, world.clock),
      endpoint: () => ENDPOINT,
      signal: this.#stop.signal,
    });
    follower.run()
      .catch((error) => this.gaveUp(messageOf(error)))
      .finally(() => this.#ended.resolve(undefined));
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.stopped;
  }
}

function portsOf(world: World): PsyncPorts {
  const sockets = new SimSockets(world);
  return {
    clock: world.clock,
    // A disk of its own, so that the file is gone with its process.
    budgetBytes: Infinity,
    openScratch: () => new SimDisk(world.clock, world.random).open("/scratch", "new"),
    // The model is neither a Sentinel nor in a Redis Cluster.
    checkSource: () => Promise.resolve(undefined),
    connect: (endpoint, receiver) => sockets.connect(addressOf(endpoint), receiver),
  };
}
