/** Collections of a given size, and what a command on them costs the owner. */

import { keyOf } from "../../../core/keyspace/tree/member_map.ts";
import type { Connection } from "../../differential/resp.ts";
import { usedUs } from "../cpu_time.ts";

const FILLED_AT_ONCE = 500;
const PIPELINE = 64;
const ADD_ENTRIES = "for i = 2, #ARGV do redis.call('xadd', KEYS[1], ARGV[1] + i - 1, 'f', ARGV[i]) end";
const VALUE = "v".repeat(16);

type Command = readonly string[];
const memberOf = (n: number) => `member-${String(n).padStart(9, "0")}`;

/** How to add members to each collection. Keys are named by their types. */
const FILLS: Readonly<Record<string, (members: readonly string[], before: number) => Command>> = {
  hash: (members) => ["hset", "hash", ...members.flatMap((member) => [member, VALUE])],
  set: (members) => ["sadd", "set", ...members],
  zset: (members, before) => ["zadd", "zset", ...members.flatMap((member, i) => [`${before + i}`, member])],
  list: (members) => ["rpush", "list", ...members],
  stream: (members, before) => ["eval", ADD_ENTRIES, "1", "stream", `${before}`, ...members],
};

/** The commands of one use of a random member, which keep the size. `at` is a random position, and `serial` never repeats. */
type Use = (member: string, at: number, size: number, serial: number) => Command[];

const USES: Readonly<Record<string, Use>> = {
  "HSET": (member, _at, _size, serial) => [["hset", "hash", member, String(serial).padStart(VALUE.length)]],
  "HGET": (member) => [["hget", "hash", member]],
  "SREM, SADD": (member) => [["srem", "set", member], ["sadd", "set", member]],
  "ZADD": (member, at, _size, serial) => [["zadd", "zset", `${at}.${serial}`, member]],
  "ZRANK": (member) => [["zrank", "zset", member]],
  "LPUSH, RPOP": (member) => [["lpush", "list", member], ["rpop", "list"]],
  "LINDEX": (_member, at) => [["lindex", "list", `${at}`]],
  "XRANGE, 10 entries": (_member, at) => [["xrange", "stream", `${at}`, "+", "count", "10"]],
  "XADD MAXLEN ~": (member, _at, size) => [["xadd", "stream", "maxlen", "~", `${size}`, "*", "f", member]],
};

let serial = 0;

/** By the name of each use: a function that returns its next commands, for collections of this size. */
export function usesAt(size: number): [string, () => Command[]][] {
  const any = () => Math.floor(Math.random() * size);
  return Object.entries(USES).map(([name, use]) => [name, () => use(memberOf(any()), any(), size, ++serial)]);
}

async function send(connection: Connection, commands: readonly Command[]): Promise<void> {
  const error = (await connection.send(commands)).find(({ mark }) => mark === "-");
  if (error !== undefined) throw new Error(`${commands[0]![0]} failed: ${error.text}`);
}

/** Members come in runs of similar hashes, and in random order within a run. That touches few pages, and splits them as usual. */
export async function fill(connection: Connection, size: number): Promise<void> {
  const runs = Array.from({ length: Math.ceil(size / FILLED_AT_ONCE) }, (): string[] => []);
  for (let n = 0; n < size; n++) {
    const key = keyOf(memberOf(n));
    runs[Math.floor((key.charCodeAt(0) * 256 + key.charCodeAt(1)) / 65536 * runs.length)]!.push(memberOf(n));
  }
  await send(connection, [["del", ...Object.keys(FILLS)]]);
  let before = 0;
  for (const members of runs.filter(({ length }) => length > 0)) {
    await send(connection, Object.values(FILLS).map((commandFor) => commandFor(members, before)));
    before += members.length;
  }
}

/** The owner's CPU time per command, over `seconds`, after a warm-up of half as long. */
export async function cpuPerCommand(
  owner: { readonly pid: number },
  connection: Connection,
  next: () => Command[],
  seconds: number,
): Promise<number> {
  const cpuUs = () => usedUs([owner])[0]!;
  const pipelines = async (ms: number) => {
    let sent = 0;
    for (const untilMs = performance.now() + ms; performance.now() < untilMs; sent += PIPELINE) {
      const commands: Command[] = [];
      while (commands.length < PIPELINE) commands.push(...next());
      await send(connection, commands);
    }
    return sent;
  };
  await pipelines(seconds * 500);
  const usBefore = cpuUs();
  const sent = await pipelines(seconds * 1000);
  return (cpuUs() - usBefore) / sent;
}
