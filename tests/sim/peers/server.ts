/** The program of a simulated machine: the `Server` of `kv server --peers`, on the simulated ports. */

import { createClient } from "../../../core/client/client.ts";
import { Credentials } from "../../../core/cluster/credentials.ts";
import type { Secrets } from "../../../core/cluster/secrets.ts";
import { DrainedError } from "../../../core/membership/member_files.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { Config } from "../../../core/platform/config.ts";
import type { World } from "../../../core/platform/ports.ts";
import { declarationsOf } from "../../../core/server/declarations.ts";
import { joinPeers } from "../../../core/server/joining.ts";
import type { DeclaredMaxmemory } from "../../../core/server/maxmemory.ts";
import { Server } from "../../../core/server/server.ts";
import { DeclaredUsers } from "../../../core/server/users.ts";
import type { Program } from "../machine.ts";
import { SimRedisPort } from "./redis_port.ts";
import { SERVER_DIRECTORY, type SimZooKeeper } from "./zookeeper.ts";
import type { Master } from "../../../core/master/master.ts";

/** What a machine's redis.conf says. */
export interface Directives {
  readonly requirepass?: string;
  /** Each is a line without the word `user`. */
  readonly users?: readonly string[];
  readonly maxmemory?: DeclaredMaxmemory;
  /** When the file with the password and the users was last written. */
  readonly editedAtMs?: number;
}

/** How a machine is started. */
export interface Launch {
  readonly address: string;
  readonly peers: readonly string[];
  readonly directives: Directives;
}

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
  readonly #ended = Promise.withResolvers<Error | undefined>();
  readonly stopped = this.#ended.promise;
  readonly secrets: Secrets;
  readonly port: SimRedisPort;
  /** The machine was drained, and is idle. */
  isRetired = false;
  /** The master and the node, from when an HTTP port would report on them. */
  readonly parts: (Master | DataNode)[] = [];
  readonly #address: string;
  readonly #server: Server<World>;

  constructor(
    readonly world: World,
    readonly zooKeeper: SimZooKeeper,
    config: Config,
    { address: host, peers, directives }: Launch,
  ) {
    const { requirepass: password, users: lines = [], maxmemory = {}, editedAtMs } = directives;
    const address = this.#address = nodeAddress(host);
    const masterAddress = `${host}:10666`;
    const credentials = new Credentials(password, false);
    const common = { config, credentials, disk: world.disk, directory: SERVER_DIRECTORY };
    const declared = declarationsOf(
      lines.map((line) => ({ values: line.split(" "), place: "redis.conf", editedAtMs })),
    );
    const users = new DeclaredUsers({
      ...common,
      isAlone: false,
      password,
      declared,
      passwordEditedAtMs: editedAtMs,
    });
    this.secrets = credentials.secrets;
    this.port = new SimRedisPort(world, host, password, users.logins);
    this.#server = new Server({
      ...common,
      machine: {
        isAlone: false,
        node: { address },
        master: { address: masterAddress },
        about: "",
        coordinate: (started) =>
          joinPeers({
            ...common,
            world,
            address,
            masterAddress,
            listedVoters: listedVoters(peers),
            prepareZooKeeper: () => Promise.resolve(zooKeeper),
          }, started),
      },
      users,
      maxmemory,
      announcedAddress: this.port.address,
      worldOf: () => Promise.resolve(world),
      connect: (node) => Promise.resolve(createClient({ ...world, masters: [node] })),
      tell: (line) => world.log("info", line),
      port: this.port,
      monitor: {
        open: () => Promise.resolve(),
        add: (part) => void this.parts.push(part),
        close: () => Promise.resolve(),
      },
    });
  }

  /** It exists soon after the start. */
  get node(): DataNode {
    return this.#server.node!;
  }

  get hasRejoined(): boolean {
    return this.#server.node?.hasRejoined === true;
  }

  async start(): Promise<void> {
    this.world.disk.makeDirectory(SERVER_DIRECTORY);
    this.world.disk.syncDirectoryNow("/");
    const starting = this.#server.start();
    starting.then(() => this.#server.failed).catch((error) => this.#end(error));
    await starting.catch(() => {});
  }

  stop(): Promise<void> {
    return this.#server.stop();
  }

  async #end(error: Error): Promise<void> {
    if (!(error instanceof DrainedError)) return this.#ended.resolve(error);
    this.zooKeeper.elections.retire(this.#address);
    await this.stop();
    this.isRetired = true;
  }
}
