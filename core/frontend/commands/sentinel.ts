/** Sentinel's discovery commands. They need no login, since clients send no password to a Sentinel by default. */

import { sentinelFailover } from "./failover.ts";
import { map, withSubcommands } from "./subcommands.ts";
import { wordsOf } from "../sentinel.ts";
import type { ClientSession, SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import { CommandError, NULL_ARRAY, type Reply } from "../../keyspace/redis/reply.ts";
import type { Address } from "../../platform/ports.ts";
import { sha1Hex } from "../../platform/sha1.ts";

async function topologyOf({ server, link }: ClientSession) {
  const { primary, others } = await server.sentinel.options.discover();
  return { primary: primary === "self" ? link.local : primary, others };
}

function instance(name: string, address: Address, flags: string, more: Record<string, string> = {}): Reply {
  const [ip, port] = wordsOf(address);
  return map(...Object.entries({ name, ip, port, runid: sha1Hex(address), flags, ...more }).flat());
}

async function master(session: ClientSession): Promise<Reply> {
  const { primary, others } = await topologyOf(session);
  const flags = primary === undefined ? "s_down,o_down,master,disconnected" : "master";
  return instance(session.server.sentinel.options.name, primary ?? session.link.local, flags, {
    "role-reported": "master",
    "num-slaves": "0",
    "num-other-sentinels": `${others.length}`,
    "quorum": "1",
  });
}

async function masterAddress(session: ClientSession, args: Args): Promise<Reply> {
  if (args[2] !== session.server.sentinel.options.name) return NULL_ARRAY;
  const { primary } = await topologyOf(session);
  return primary === undefined ? NULL_ARRAY : wordsOf(primary);
}

async function sentinels(session: ClientSession): Promise<Reply> {
  return (await topologyOf(session)).others.map((address) => instance(sha1Hex(address), address, "sentinel"));
}

function named(reply: (session: ClientSession) => Reply | Promise<Reply>) {
  const run = (session: ClientSession, args: Args) => {
    if (args[2] === session.server.sentinel.options.name) return reply(session);
    throw new CommandError("ERR No such master with that name");
  };
  return { arity: 3, usage: "<master-name>", run };
}

/** No front end is a replica: all take writes, and none has stale reads. */
const replicas = named(() => []);

export const SENTINEL_COMMAND: SessionCommand = withSubcommands(
  { name: "sentinel", arity: -2, flags: ["noscript", "no_auth", "no_multi"], group: "sentinel" },
  {
    "get-master-addr-by-name": { arity: 3, usage: "<master-name>", run: masterAddress },
    masters: { arity: 2, run: async (session) => [await master(session)] },
    master: named(master),
    sentinels: named(sentinels),
    failover: named(sentinelFailover),
    replicas,
    slaves: replicas,
  },
);
