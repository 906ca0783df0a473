/** How Redis' parameters change the limits of a front end. */

import type { ParameterStore } from "./store.ts";
import type { Limits } from "../limits.ts";

/** The limits of a process, with those parameters applied that the user has set. */
export function withParameters(own: Limits, { given }: ParameterStore): Limits {
  return {
    ...own,
    connections: given.maxclients ?? own.connections,
    idleMs: given.timeout === undefined ? own.idleMs : 1000 * given.timeout,
    trackedKeys: given["tracking-table-max-keys"] ?? own.trackedKeys,
  };
}
