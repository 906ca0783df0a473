/**
 * WATCH and flushes, in a live comparison. In each round one client watches keys, a second one changes keys or flushes, and
 * the first then runs a transaction. Both must get the same replies from both servers.
 */

import { assertEquals } from "@std/assert";
import { Dice } from "./dice.ts";
import { Connection, show } from "./resp.ts";

const KEYS = ["a", "b", "c", "d"];
const STEPS_MAX = 4;
/** More than a multi-slot cluster has buckets of deletes in a slot, so that some share one with a watched key. */
const OTHER_KEYS = Array.from({ length: 5000 }, (_, i) => `other${i}`);
const CROWDED_SHARE = 0.15;

/** Each is a line of commands. `K` stands for one of the keys. */
const FILLS = ["set K 1", "rpush K x", "hset K f v", "select 1; set K 1; select 0"];
const CHANGES = [
  ...FILLS,
  "get K",
  "del K",
  "set K 1; del K",
  "setnx K 2",
  "expire K 1000",
  "persist K",
  "rename K e",
  "move K 1",
  "flushdb",
  "flushdb async",
  "flushall",
  "select 1; flushdb; select 0",
  "multi; set K 1; flushdb; exec",
  "multi; flushall; set K 1; exec",
  "eval redis.call('flushdb') 0",
];
const TRANSACTIONS = ["set result 1", "exists K", "set K 3; dbsize", "flushdb; dbsize"];
const INSPECTION = `dbsize; exists ${KEYS.join(" ")}; select 1; dbsize; select 0`;

/** Which client sends which pipeline, one after the other. */
type Round = readonly { readonly isWatcher: boolean; readonly commands: string[][] }[];

function drawRound(dice: Dice): Round {
  const commandsOf = (line: string) =>
    line.replaceAll("K", dice.pick(KEYS)).split("; ").map((each) => each.split(" "));
  const some = (lines: readonly string[]) =>
    Array.from({ length: dice.int(1, STEPS_MAX) }, () => commandsOf(dice.pick(lines))).flat();
  const isCrowded = dice.chance(CROWDED_SHARE);
  const crowd = isCrowded ? [["mset", ...OTHER_KEYS.flatMap((key) => [key, "x"])]] : [];
  const deletes = isCrowded && dice.chance(0.5) ? [["del", ...OTHER_KEYS]] : [];
  return [
    { isWatcher: false, commands: [["flushall"], ...crowd, ...some(FILLS)] },
    { isWatcher: true, commands: commandsOf("watch K") },
    { isWatcher: false, commands: [...deletes, ...some(CHANGES)] },
    { isWatcher: true, commands: commandsOf("watch K") },
    { isWatcher: false, commands: commandsOf(dice.pick(CHANGES)) },
    { isWatcher: true, commands: commandsOf(`multi; ${dice.pick(TRANSACTIONS)}; exec; ${INSPECTION}`) },
  ];
}

async function play(port: number, round: Round): Promise<string[]> {
  using watcher = await Connection.open(port);
  using other = await Connection.open(port);
  const replies = [];
  for (const { isWatcher, commands } of round) {
    replies.push(...await (isWatcher ? watcher : other).send(commands));
  }
  return replies.map(show);
}

/** Throws at the first round in which the servers at these ports differ. */
export async function compareWatches(ours: number, theirs: number, rounds: number): Promise<void> {
  for (let seed = 1; seed <= rounds; seed++) {
    const round = drawRound(new Dice(seed));
    const text = round.map(({ commands }) => commands.map((words) => words.slice(0, 4).join(" ")).join("; "));
    assertEquals(await play(ours, round), await play(theirs, round), `round ${seed}: ${text.join(" | ")}`);
  }
}
