/**
 * Three machines whose `redis.conf` is out of date: commands have since deleted its user and replaced its password.
 * `make_guarded.ts` runs them with a release, and the tests start today's program on what that has left.
 */

import { PASSWORD, PEER_HOSTS } from "./server_data.ts";
import type { SpawnOptions } from "../e2e/harness/process.ts";
import { ServerMachine } from "../e2e/harness/servers.ts";

export const DELETED_USER = "gone";
export const DELETED_USERS_PASSWORD = "password-of-the-deleted-user";
/** The password of the user `default`, which has replaced that of the file. */
export const CHANGED_PASSWORD = "password-of-a-command";

export const OUTDATED_CONF = `requirepass ${PASSWORD}
user ${DELETED_USER} on >${DELETED_USERS_PASSWORD} ~* +@all
`;

/** Starts the machine at `host`. Its directory and the shared `redis.conf` lie below `parent`. */
export function startGuarded(
  parent: string,
  host: string,
  flags: readonly string[],
  options: SpawnOptions = {},
): ServerMachine {
  const machine = ["--bind", host, "--dir", `${parent}/${host}`, "--peers", PEER_HOSTS.join()];
  return new ServerMachine([`${parent}/redis.conf`, ...machine, ...flags], options);
}
