/** Three machines with a password: kv in each layout, and Redis with a Sentinel on each machine. */

import { setTimeout as sleep } from "node:timers/promises";
import { REDIS_PORT } from "../../../commands/redis/address.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { Connection } from "../../differential/resp.ts";
import { Peers, type PeersLayout, type Status } from "../../e2e/harness/peers.ts";
import { REFERENCE_REDIS } from "../../runner/tools.ts";
import { DURABLE, MASTER_NAME, reports, runServer } from "../stores/redis.ts";
import type { Target } from "./load.ts";
import type { Machine } from "./machine.ts";

const PASSWORD = "password-of-the-benchmark";
const SENTINEL_PORT = 26379;
const DOWN_AFTER_MS = 5000;
/** kv's default, which the harness would raise. */
const TIMEOUT_MS = 5000;
/** Longer than the pause between two attempts at a hand-over. */
const SETTLED_MS = 2500;

export interface Fleet {
  readonly machines: readonly Machine[];
  /** The primary's Redis port. */
  readonly target: Target;
  /** A machine that is neither the primary nor ZooKeeper's leader. In a multi-slot kv it owns slots too. */
  readonly follower: Machine;
  /** For each slot, a number that grows by one with each change of its primary. */
  epochs(): Promise<number[]>;
  /** What the masters have logged. Only kv has it. */
  decisions?(): string[];
  /** Starts `kv redis` beside the clients. Only kv has it. */
  startProxy?(): Promise<Target>;
}

type Start = (parts: AsyncDisposableStack, directory: string, machines: readonly Machine[]) => Promise<Fleet>;

function kv(layout: PeersLayout): Start {
  return async (parts, directory, machines) => {
    const peers = parts.use(await Peers.prepare(machines, { directory, timeoutMs: TIMEOUT_MS, ...layout }));
    await peers.start();
    const primary = peers.owners(await settled(peers))[0]!;
    const leader = await peers.zooKeeperLeader();
    return {
      machines,
      target: { host: primary.place.address, port: REDIS_PORT, password: peers.password },
      follower: peers.machines.find((each) => each !== primary && each !== leader)!.place,
      async startProxy() {
        const address = await parts.use(peers.startProxy()).ready("redis");
        return { ...splitAddress(address), password: peers.password };
      },
      epochs: async () => epochsOf(await peers.whole()),
      decisions: () => peers.machines.flatMap(({ log }) => log.match(/^.* master: .*$/gm) ?? []).sort(),
    };
  };
}

function epochsOf({ servers }: Status): number[] {
  const slots = servers.flatMap(({ reply }) => reply?.slots ?? []);
  return slots.sort((a, b) => a.slot - b.slot).map(({ epoch }) => epoch);
}

/** Waits until no slot moves. A new cluster is healthy before its first owner has handed the slots over. */
async function settled(peers: Peers<Machine>): Promise<Status> {
  for (let before = await peers.whole();;) {
    await sleep(SETTLED_MS);
    const after = await peers.whole();
    if (epochsOf(after).join() === epochsOf(before).join()) return after;
    before = after;
  }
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
