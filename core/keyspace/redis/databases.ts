/** The commands on whole databases. The front end runs them, slot by slot. At an owner, only a script can call them. */

import type { CommandSpec, RedisCommand } from "./command.ts";
import { CommandError } from "./reply.ts";

const READS = ["readonly", "no_multi"] as const;
const WRITES = ["write", "no_multi"] as const;

export const DATABASE_SPECS = {
  scan: { name: "scan", arity: -2, flags: READS, group: "generic" },
  keys: { name: "keys", arity: 2, flags: READS, group: "generic" },
  randomkey: { name: "randomkey", arity: 1, flags: READS, group: "generic" },
  dbsize: { name: "dbsize", arity: 1, flags: READS, group: "server" },
  flushdb: { name: "flushdb", arity: -1, flags: WRITES, group: "server" },
  flushall: { name: "flushall", arity: -1, flags: WRITES, group: "server" },
} satisfies Record<string, CommandSpec>;

export const REFUSED_IN_SCRIPTS: readonly RedisCommand[] = Object.values(DATABASE_SPECS).map((spec) => ({
  ...spec,
  run: () => {
    const why = "it goes over all nodes, so it cannot be atomic. Send it as a command of its own";
    throw new CommandError(`ERR kv does not allow ${spec.name.toUpperCase()} in a script or MULTI: ${why}`);
  },
}));
