/** Sends several Redis commands as one atomic command. */

import type { Redis } from "../../../core/workload/redis.ts";
import type { Transaction } from "../../../core/check/serializable.ts";
import { KvError } from "../../../core/platform/errors.ts";

export type Command = readonly [string, ...string[]];
export type Outcome = Transaction["outcome"];

/** Its arguments are, for each command, the number of its words and then those. A command of no words takes long. */
const SCRIPT = `
local replies, at = {}, 1
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  if last == at then for i = 1, 2e6 do end
  else replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last)) end
  at = last + 1
end
return replies`;

/** By MULTI. Returns the replies, of which some may be errors. */
export async function multi(redis: Redis, commands: readonly Command[]): Promise<unknown[]> {
  const all: Command[] = [["MULTI"], ...commands, ["EXEC"]];
  return arrayOf((await Promise.all(all.map((command) => redis.send(...command)))).at(-1));
}

/** Likewise by a script that declares only this key. A long one pauses before its last command. */
export async function script(
  redis: Redis,
  commands: readonly Command[],
  key: string,
  isLong: boolean,
): Promise<unknown[]> {
  const words = [...commands.slice(0, -1), ...isLong ? [[]] : [], commands.at(-1)!].flatMap((
    command,
  ) => [`${command.length}`, ...command]);
  return arrayOf(await redis.send("EVAL", SCRIPT, "1", key, ...words));
}

/** @throws KvError `internal`, which fails the run, for any other reply */
export function arrayOf(reply: unknown): unknown[] {
  if (Array.isArray(reply)) return reply;
  throw new KvError("internal", `expected an array, got: ${reply}`);
}

/** A member that begins with its number. */
export function memberOf(id: number, bytes: number): string {
  return `${id}`.padEnd(id % 4 === 0 ? 0 : bytes, ".");
}

/** @throws KvError `internal` unless {@link memberOf} has made it */
export function idOf(member: unknown, bytes: number): number {
  const id = parseInt(`${member}`);
  if (member === memberOf(id, bytes)) return id;
  throw new KvError("internal", `no client has written the member ${member}`);
}

/** The value of the only field of each stream entry. */
export function entryValues(entries: unknown): unknown[] {
  return arrayOf(entries).map((entry) => arrayOf(arrayOf(entry)[1])[1]);
}
