/** The program of a simulated machine: the parts of `kv server --peers`, wired as commands/server does it. */

import { NO_SECRET, Secrets } from "../../../core/cluster/secrets.ts";
import { Master } from "../../../core/master/master.ts";
import { MemberFiles } from "../../../core/membership/member_files.ts";
import { Peer } from "../../../core/membership/peer.ts";
import { DataNode } from "../../../core/node/data_node.ts";
import type { Config } from "../../../core/platform/config.ts";
import type { Call, World } from "../../../core/platform/ports.ts";
import type { Program } from "../machine.ts";
import { SERVER_DIRECTORY, type SimZooKeeper } from "./zookeeper.ts";

export function nodeAddress(host: string): string {
  return `${host}:9666`;
}

/** As on real machines, the preferred IDs of two hosts may collide. */
function listedVoters(hosts: readonly string[]) {
  const voters: { id: number; address: string }[] = [];
  for (const host of hosts.toSorted()) {
    let id = Number(host.split(".").at(-1));
    while (voters.some((voter) => voter.id === id)) id++;
    voters.push({ id, address: nodeAddress(host) });
  }
  return voters;
}

export class SimServer implements Program {
  readonly #failed = Promise.withResolvers<Error | undefined>();
  readonly stopped = this.#failed.promise;
  readonly secrets = new Secrets(NO_SECRET);
  readonly peer: Peer;
  readonly node: DataNode;
  readonly master: Master;
  /** The machine was drained, and is idle. */
  isRetired = false;
  #hasStarted = false;
  #isStopping = false;

  constructor(
    private readonly world: World,
    readonly zooKeeper: SimZooKeeper,
    config: Config,
    host: string,
    peers: readonly string[],
  ) {
    const address = nodeAddress(host);
    const masterAddress = `${host}:10666`;
    this.peer = new Peer({
      world,
      config,
      directory: SERVER_DIRECTORY,
      address,
      masterAddress,
      listedVoters: listedVoters(peers),
      zooKeeper,
      secrets: this.secrets,
      loneRing: undefined,
      failed: this.#failed.resolve,
      retired: () => {
        zooKeeper.elections.retire(address);
        void this.stop().then(() => this.isRetired = true);
      },
    });
    const { peer, peer: { coordinator } } = this;
    const directory = `${SERVER_DIRECTORY}/node`;
    const launch = () => ({
      kind: "peers",
      master: masterAddress,
      directory,
      redis: `${host}:6379`,
      isRedisOpen: this.#hasStarted,
      sentinelName: config.sentinelName,
    });
    const rotateSecret = (call: Call) => peer.rotateSecret(call);
    this.node = new DataNode({
      world,
      coordinator,
      config,
      address,
      directory,
      role: "data",
      launch,
      peer,
      rotateSecret,
    });
    const policy = { hasVoters: true };
    const isBesideOwner = () => this.node.ownsAll;
    this.master = new Master({ world, coordinator, config, address: masterAddress, isBesideOwner, policy });
    for (const { stopped } of [this.node, this.master]) {
      stopped.then((error) => error && this.#failed.resolve(error));
    }
  }

  async start(): Promise<void> {
    this.world.disk.makeDirectory(SERVER_DIRECTORY);
    this.world.disk.syncDirectoryNow("/");
    const files = new MemberFiles(this.world.disk, SERVER_DIRECTORY);
    this.isRetired = files.isDrained();
    if (this.isRetired) return;
    this.secrets.keepIn(this.world.disk, SERVER_DIRECTORY, files.isMember());
    await this.peer.check();
    await this.master.start();
    // A machine that was drained while it was down retires before its node is ready.
    await this.node.start().catch((error) => this.#isStopping || Promise.reject(error));
    this.#hasStarted = true;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.node.stop();
    await this.master.stop();
    await this.peer.stop();
  }
}
