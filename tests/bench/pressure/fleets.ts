/** Three machines with a password: kv in each layout, and Redis with a Sentinel on each machine. */

import { REDIS_PORT } from "../../../commands/redis/address.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { Connection } from "../../differential/resp.ts";
import { Peers, type PeersLayout } from "../../e2e/harness/peers.ts";
import { REFERENCE_REDIS } from "../../runner/tools.ts";
import { DURABLE, MASTER_NAME, reports, runServer } from "../stores/redis.ts";
import type { Target } from "./load.ts";
import type { Machine } from "./machine.ts";

const PASSWORD = "password-of-the-benchmark";
const SENTINEL_PORT = 26379;
const DOWN_AFTER_MS = 5000;
/** kv's default, which the harness would raise. */
const TIMEOUT_MS = 5000;

export interface Fleet {
  readonly machines: readonly Machine[];
  /** The primary's Redis port. */
  readonly target: Target;
  /** A machine that is neither the primary nor ZooKeeper's leader. In a sharded kv it owns slots too. */
  readonly follower: Machine;
  /** For each slot, a number that grows by one with each change of its primary. */
  epochs(): Promise<number[]>;
  /** Starts `kv redis` beside the clients. Only kv has it. */
  startProxy?(): Promise<Target>;
}

type Start = (parts: AsyncDisposableStack, directory: string, machines: readonly Machine[]) => Promise<Fleet>;

function kv(layout: PeersLayout): Start {
  return async (parts, directory, machines) => {
    const peers = parts.use(await Peers.prepare(machines, { directory, timeoutMs: TIMEOUT_MS, ...layout }));
    const primary = peers.owners(await peers.start())[0]!;
    const leader = await peers.zooKeeperLeader();
    return {
      machines,
      target: { host: primary.place.address, port: REDIS_PORT, password: peers.password },
      follower: peers.machines.find((each) => each !== primary && each !== leader)!.place,
      async startProxy() {
        const address = await parts.use(peers.startProxy()).ready("redis");
        return { ...splitAddress(address), password: peers.password };
      },
      async epochs() {
        const slots = (await peers.whole()).servers.flatMap(({ reply }) => reply?.slots ?? []);
        return slots.sort((a, b) => a.slot - b.slot).map(({ epoch }) => epoch);
      },
    };
  };
}

const redis: Start = async (parts, directory, machines) => {
  const primary = `${machines[0]!.address} ${REDIS_PORT}`;
  const run = ({ host, enter }: Machine, port: number, settings: readonly string[]) =>
    runServer(parts, directory, port, settings, { host, via: enter, program: REFERENCE_REDIS });
  const settings = [...DURABLE, `requirepass ${PASSWORD}`, `masterauth ${PASSWORD}`, "maxmemory 1gb"];
  for (const [i, machine] of machines.entries()) {
    const server = run(machine, REDIS_PORT + i, i === 0 ? settings : [...settings, `replicaof ${primary}`]);
    await reports(server, i === 0 ? "role:master" : "master_link_status:up", PASSWORD);
  }
  const sentinels = machines.map((machine, i) =>
    run(machine, SENTINEL_PORT + i, [
      `sentinel monitor ${MASTER_NAME} ${primary} 2`,
      `sentinel auth-pass ${MASTER_NAME} ${PASSWORD}`,
      `sentinel down-after-milliseconds ${MASTER_NAME} ${DOWN_AFTER_MS}`,
    ])
  );
  for (const sentinel of sentinels) await reports(sentinel, "slaves=2,sentinels=3");
  return {
    machines,
    target: { host: machines[0]!.address, port: REDIS_PORT, password: PASSWORD },
    follower: machines[2]!,
    async epochs() {
      using connection = await Connection.open(sentinels[1]!.address.port, sentinels[1]!.address.host);
      const [reply] = await connection.send([["SENTINEL", "MASTER", MASTER_NAME]]);
      const words = reply!.items!.map(({ text }) => text);
      return [Number(words[words.indexOf("config-epoch") + 1])];
    },
  };
};

export const FLEETS: Readonly<Record<string, Start>> = {
  "kv-single": kv({ msn: 1 }),
  "kv-6-shards": kv({ shards: 6 }),
  "kv-137-slots": kv({ msn: 137 }),
  redis,
};
