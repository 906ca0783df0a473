/** The rules of the servers' Redis ports that also bind `kv call`, whose front end runs in another process. */

import { ALL_COMMANDS } from "./catalog.ts";
import type { Conf } from "./config/parameters.ts";
import type { ParameterStore } from "./config/store.ts";
import { renamesOf } from "./renames.ts";
import type { Server } from "./session.ts";
import { realName } from "../keyspace/redis/renames.ts";
import { Pause, type PortRules } from "../../proto/gen/kv/v1/databases.ts";

/** The parameters of a front end that refuse a command on data, or decide its result. JSON can hold their values. */
const BINDING = [
  "bf-error-rate",
  "bf-expansion-factor",
  "bf-initial-size",
  "client-query-buffer-limit",
  "proto-max-bulk-len",
  "replica-serve-stale-data",
  "search-compatibility",
  "search-default-dialect",
  "stream-idmp-duration",
  "stream-idmp-maxsize",
] as const;

const PAUSES = { none: Pause.NO_PAUSE, write: Pause.PAUSE_WRITES, all: Pause.PAUSE_ALL } as const;

/** The strictest of several ports' rules, in the form that a front end has them. */
export interface JointRules extends Pick<Server, "renames" | "paused"> {
  /** Every binding parameter, which is undefined unless a port has set it. */
  readonly parameters: Partial<Conf>;
}

/** Returns what a node reports of the Redis port in its process. It has no new name of a command, which may be a secret. */
export function portRulesOf(parameters: ParameterStore, paused: Server["paused"]): PortRules {
  const renames = renamesOf(parameters.get("rename-command"));
  const isRenamed = (name: string) => ALL_COMMANDS.has(name) && realName(renames, name) !== name;
  return {
    renamedCommands: renames?.sent.filter(isRenamed) ?? [],
    pause: PAUSES[paused],
    parameters: JSON.stringify(parameters.given, [...BINDING]),
  };
}

/** Joins the rules of several nodes. A command that any has renamed is turned off. Of a parameter, the first value counts. */
export function jointRules(all: readonly PortRules[]): JointRules {
  const sent = [...new Set(all.flatMap(({ renamedCommands }) => renamedCommands))];
  const hasPause = (wanted: Pause) => all.some(({ pause }) => pause === wanted);
  const given: Partial<Conf> = Object.assign({}, ...all.map((each) => JSON.parse(each.parameters)).reverse());
  return {
    renames: sent.length === 0 ? undefined : { sent, real: sent.map(() => "") },
    paused: hasPause(Pause.PAUSE_ALL) ? "all" : hasPause(Pause.PAUSE_WRITES) ? "write" : "none",
    parameters: Object.fromEntries(BINDING.map((name) => [name, given[name]])),
  };
}
