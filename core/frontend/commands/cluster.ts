/** CLUSTER, READONLY and their relatives, for the clients of Redis Cluster. */

import { HASH_SLOT_SUBCOMMANDS } from "./hash_slots.ts";
import { IN_SYNC_OFFSET } from "./replicas.ts";
import { always, map, verbatim, withSubcommands } from "./subcommands.ts";
import {
  type ClusterNode,
  nodesOf,
  type ServedShard,
  type Shard,
  shardIdOf,
  shardsOf,
} from "../topology/cluster_view.ts";
import { quotable } from "../errors.ts";
import type { ClientSession, SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { HASH_SLOTS, hashSlotOf } from "../../ring/hash_slots.ts";
import { CommandError, OK, type Reply } from "../../keyspace/protocol/reply.ts";

/** What INFO and HELLO call the server. Some clients choose their way of connecting by it. */
export function modeOf(
  { server: { sentinel, parameters }, shard, formerPort }: ClientSession,
): "standalone" | "cluster" | "sentinel" {
  if (sentinel.identity === "sentinel") return "sentinel";
  if (shard !== undefined || formerPort !== undefined) return "cluster";
  return parameters.get("cluster-enabled") === "yes" ? "cluster" : "standalone";
}

function requireCluster(session: ClientSession): void {
  if (modeOf(session) !== "cluster") throw new CommandError("ERR This instance has cluster support disabled");
}

/**
 * Returns the shards, or throws CLUSTERDOWN if one has no master. A front end that knows no master never names itself
 * instead: it may be the one that is cut off.
 */
async function servedShards(session: ClientSession): Promise<readonly ServedShard[]> {
  const shards = await shardsOf(session);
  if (shards.length > 0 && shards.every(isServed)) return shards;
  throw new CommandError("CLUSTERDOWN this machine reaches no owner that serves. Ask another machine");
}

function isServed(shard: Shard): shard is ServedShard {
  return shard.master !== undefined;
}

async function slots(session: ClientSession): Promise<Reply> {
  const entryOf = ({ endpoint, ip, port, id, hostname }: ClusterNode): Reply => {
    const others = Object.entries({ ip, hostname }).filter(([, value]) => value !== "" && value !== endpoint);
    return [endpoint, port, id, map(...others.flat())];
  };
  return (await servedShards(session)).map(({ first, last, master, replicas }) => {
    const live = replicas.filter(({ isFailed }) => !isFailed);
    // Clients forget the nodes that are not listed. One that knew only the master could ask nobody else if that hung.
    const listed = live.length > 0 ? live : replicas;
    return [first, last, ...[master, ...listed].map(entryOf)];
  });
}

async function shards(session: ClientSession): Promise<Reply> {
  const entryOf = (node: ClusterNode, master: ClusterNode) =>
    map(
      ...Object.entries({
        "id": node.id,
        [session.link.isEncrypted ? "tls-port" : "port"]: node.port,
        "ip": node.ip,
        "endpoint": node.endpoint ?? "",
        ...node.hostname !== "" && { hostname: node.hostname },
        "role": node === master ? "master" : "replica",
        "replication-offset": IN_SYNC_OFFSET,
        "health": node.isFailed ? "fail" : "online",
      }).flat(),
    );
  return (await servedShards(session)).map(({ first, last, master, replicas }) =>
    map("slots", [first, last], "nodes", [master, ...replicas].map((node) => entryOf(node, master)))
  );
}

/** A line of CLUSTER NODES. kv has no cluster bus, so that port is 0. */
function lineOf(node: ClusterNode, { master, first, last, epoch }: ServedShard, nowMs: number): string {
  const { id, ip, port, hostname, isSelf, isFailed } = node;
  const isMaster = node === master;
  const flags = [isSelf && "myself", isMaster ? "master" : "slave", isFailed && "fail"].filter(Boolean);
  return [
    id,
    `${ip}:${port}@0${hostname && `,${hostname}`}`,
    flags.join(),
    isMaster ? "-" : master.id,
    0,
    isSelf || isFailed ? 0 : Math.floor(nowMs),
    epoch,
    isFailed ? "disconnected" : "connected",
    ...isMaster ? [`${first}-${last}`] : [],
  ].join(" ");
}

async function nodes(session: ClientSession): Promise<Reply> {
  const all = await servedShards(session);
  const nowMs = session.world.clock.wallMs();
  const lines = all.flatMap((shard) => nodesOf(shard).map((node) => `${lineOf(node, shard, nowMs)}\n`));
  return verbatim(lines.join(""));
}

/**
 * Finds the cluster node with this ID, and its shard.
 *
 * @throws CommandError if there is none
 */
async function nodeNamed(
  session: ClientSession,
  id: string,
): Promise<{ node: ClusterNode; shard: ServedShard }> {
  for (const shard of await servedShards(session)) {
    const node = nodesOf(shard).find((each) => each.id === id);
    if (node !== undefined) return { node, shard };
  }
  throw new CommandError(`ERR Unknown node ${quotable(id)}`);
}

async function replicasOfNode(session: ClientSession, [, , id = ""]: Args): Promise<Reply> {
  const { node, shard } = await nodeNamed(session, id);
  if (node !== shard.master) throw new CommandError("ERR The specified node is not a master");
  return shard.replicas.map((replica) => lineOf(replica, shard, session.world.clock.wallMs()));
}

/** CLUSTER COUNT-FAILURE-REPORTS. Front ends do not gossip, so the only possible report is this front end's own. */
async function failureReports(session: ClientSession, [, , id = ""]: Args): Promise<Reply> {
  return Number((await nodeNamed(session, id)).node.isFailed);
}

async function info(session: ClientSession): Promise<Reply> {
  const shards = await shardsOf(session);
  const served = shards.filter(isServed).reduce((sum, { first, last }) => sum + last - first + 1, 0);
  const fields = {
    state: served === HASH_SLOTS ? "ok" : "fail",
    slots_assigned: HASH_SLOTS,
    slots_ok: served,
    slots_pfail: 0,
    slots_fail: HASH_SLOTS - served,
    known_nodes: shards.flatMap(nodesOf).length,
    size: shards.length,
    current_epoch: Math.max(0, ...shards.map(({ epoch }) => epoch)),
    my_epoch: shards[session.shard ?? 0]?.epoch ?? 0,
    stats_messages_sent: 0,
    stats_messages_received: 0,
  };
  return verbatim(Object.entries(fields).map(([name, value]) => `cluster_${name}:${value}\r\n`).join(""));
}

async function myId(session: ClientSession): Promise<Reply> {
  const self = (await shardsOf(session)).flatMap(nodesOf).find(({ isSelf }) => isSelf);
  if (self !== undefined) return self.id;
  throw new CommandError("CLUSTERDOWN this machine has not joined its cluster yet. Ask another machine");
}

const REPLICAS = { arity: 3, usage: "<node-id>", run: replicasOfNode };

const ANSWERED = withSubcommands(
  { name: "cluster", arity: -2, flags: ["noscript"], group: "cluster" },
  {
    ...HASH_SLOT_SUBCOMMANDS,
    "count-failure-reports": { arity: 3, usage: "<node-id>", run: failureReports },
    info: { arity: 2, run: info },
    keyslot: { arity: 3, usage: "<key>", run: (_, args) => hashSlotOf(args[2]!) },
    // kv has no cluster bus.
    links: { arity: 2, run: () => [] },
    myid: { arity: 2, run: myId },
    myshardid: { arity: 2, run: shardIdOf },
    nodes: { arity: 2, run: nodes },
    replicas: REPLICAS,
    shards: { arity: 2, run: shards },
    slaves: REPLICAS,
    slots: { arity: 2, run: slots },
  },
);

function isAnswered(args: Args): boolean {
  return ANSWERED.subcommands!.has(args[1]!.toLowerCase());
}

/** A command that only switches a mode of the connection. */
function switching(name: string, change: (session: ClientSession) => void): SessionCommand {
  const run = (session: ClientSession) => {
    requireCluster(session);
    change(session);
    return OK;
  };
  return {
    name,
    arity: 1,
    flags: ["noscript", "fast"],
    group: "cluster",
    run,
    isPipelined: always,
    needsNoCluster: always,
  };
}

/** The command table's rows for CLUSTER, ASKING, READONLY and READWRITE. */
export const CLUSTER_COMMANDS: readonly SessionCommand[] = [
  {
    ...ANSWERED,
    refusal: (args) => isAnswered(args) ? ANSWERED.refusal!(args) : undefined,
    run(session, args) {
      requireCluster(session);
      if (isAnswered(args)) return ANSWERED.run(session, args);
      throw new CommandError(
        `ERR kv has no CLUSTER ${
          quotable(args[1]!)
        }: it places the keys by itself, and its machines join with ` +
          "--peers. Try CLUSTER HELP",
      );
    },
  },
  // A shard moves as a whole, so kv never sends ASK.
  switching("asking", () => {}),
  switching("readonly", (session) => session.isReadOnly = true),
  switching("readwrite", (session) => session.isReadOnly = false),
];
