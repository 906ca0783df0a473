/** The port of `--sentinel-port`: a second front end that has only the commands of a Redis Sentinel. */

import { ALL_COMMANDS } from "./catalog.ts";
import { SENTINEL_INFO_COMMAND } from "./commands/info.ts";
import { always } from "./commands/subcommands.ts";
import { ParameterStore } from "./config/store.ts";
import type { Discover } from "./topology/discovery.ts";
import { FrontEnd } from "./front_end.ts";
import { SMALL_BYTES } from "./limits.ts";
import type { CommandRow, SessionCommand } from "./session.ts";
import { tableOf } from "../keyspace/redis/command.ts";
import type { Address } from "../platform/ports.ts";
import type { Sockets } from "../platform/sockets.ts";

/**
 * The commands that need no login at the Sentinel port, since none shows or changes a key. SENTINEL FAILOVER asks for
 * one itself.
 */
const OPEN_COMMANDS =
  "auth command hello ping psubscribe punsubscribe quit reset sentinel subscribe unsubscribe".split(" ");

const ROLE_COMMAND: SessionCommand = {
  name: "role",
  arity: 1,
  flags: ["noscript", "fast"],
  group: "server",
  run: ({ server }) => ["sentinel", [...server.sentinel.names]],
};

function opened(row: CommandRow): CommandRow {
  return { ...row, command: { ...row.command, isDiscovery: always } } as CommandRow;
}

const COMMANDS: ReadonlyMap<string, CommandRow> = new Map([
  ...OPEN_COMMANDS.map((name) => opened(ALL_COMMANDS.get(name)!)),
  ...tableOf([SENTINEL_INFO_COMMAND, ROLE_COMMAND]).map((command) => opened({ where: "here", command })),
  // The subcommands of CLIENT that reach other connections need a login.
  ALL_COMMANDS.get("client")!,
].map((row) => [row.command.name, row]));

/** The limits of the Sentinel port. Anybody may connect, so a connection gets little memory. */
const LIMITS = {
  requestBytes: 4 * SMALL_BYTES,
  // Nobody needs to log in here, so only the size bounds a request.
  unauthenticatedWords: Infinity,
  subscriptionBytes: SMALL_BYTES,
  unreadBytes: 64 * SMALL_BYTES,
};

/** Starts the Sentinel port beside a Redis port. It shares that port's users, so it must be stopped first. */
export function startSentinelPort(redis: FrontEnd, sockets: Sockets, address: Address): Promise<FrontEnd> {
  const { clock, random, log } = redis.world;
  const { name, hasOthers, announcesReplicas } = redis.sentinel.options;
  // The Redis port learns of each lookup, so it has its new role before a client is sent there.
  const discover: Discover = (mayBeOld) => redis.sentinel.lookUp(mayBeOld);
  const parameters = new ParameterStore();
  const copyVersion = () => parameters.assume({ "redis-version": redis.parameters.get("redis-version") });
  copyVersion();
  redis.parameters.onChange(copyVersion);
  return FrontEnd.start({
    clock,
    random,
    log,
    sockets,
    address,
    accounts: redis.accounts,
    keyspaceEvents: redis.keyspaceEvents,
    parameters,
    process: redis.process,
    commands: COMMANDS,
    // A hang must not close its subscribers. But a SENTINEL FAILOVER that its client has given up must not run.
    placement: redis.hangGuard.placement === "standalone" ? "standalone" : "proxy",
    limits: { ...LIMITS, connections: redis.limits.connections },
    sentinel: { name, discover, hasOthers, announcesReplicas, identity: "sentinel" },
  });
}
