/** Looks a command up under `rename-command`, at a front end or within a script. */

import type { Renames } from "../../../proto/gen/kv/v1/redis.ts";

/** The real name of the command that is sent as `name`; empty if that name is turned off. */
export function realName(renames: Renames | undefined, name: string): string {
  return renames?.real[renames.sent.indexOf(name.toLowerCase())] ?? name;
}
