/** No step of a command grows with its input. One that did would send the command to a worker, which begins it again. */

import { assert, assertEquals } from "@std/assert";
import { rowsWith } from "../../../core/keyspace/context.ts";
import { KEY_FUEL } from "../../../core/keyspace/redis/access.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { runUnit } from "../../../core/keyspace/redis/session.ts";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import { isSteps } from "../../../core/keyspace/steps.ts";
import { elementsOf, FAMILIES, type Trial } from "../../differential/thresholds/families.ts";
import { MemoryKeyspace } from "./memory.ts";

/** The commands whose work follows from the bytes of their input, and those whose work follows from its elements. */
const BY_BYTES = "lists.rpush lists.lpush lists.lpop lists.lmpop lists.sort streams.xreadgroup strings.set " +
  "strings.append strings.setrange strings.get strings.getrange strings.getdel strings.bitop strings.pfadd";
const BY_ELEMENTS = "keys.mset keys.msetnx keys.mget keys.exists keys.del zsets.zmscore geo.geohash";
/** The most of a command's fuel that one step may take. */
const STEP_SHARE_MAX = 0.25;

/** Returns the fuel of the trial's longest step, as a share of all its fuel. */
function longestShare({ before = [], commands }: Trial): number {
  const keyspace = new MemoryKeyspace();
  keyspace.budget = Infinity;
  for (const args of before) keyspace.dispatch(args);
  const { context } = keyspace;
  const charged = <T>(access: (space: number, key: string) => T) => (space: number, key: string) => {
    context.spend(KEY_FUEL.read);
    return access(space, key);
  };
  const rows = rowsWith(context.rows, { read: charged(context.rows.read), head: charged(context.rows.head) });
  const calls = commands.filter(([name]) => name !== "multi" && name !== "exec");
  const ends = [0];
  keyspace.atomically(() => {
    const result = runUnit({ ...context, rows }, { ...newUnit(calls), multi: calls.length > 1 });
    if (isSteps(result)) { for (const _ of result) ends.push(keyspace.spent); }
  });
  ends.push(keyspace.spent);
  return ends.reduce((most, end, i) => Math.max(most, end - (ends[i - 1] ?? 0)), 0) / keyspace.spent;
}

for (const [titles, count, elementBytes] of [[BY_BYTES, 1000, 3000], [BY_ELEMENTS, 5000, 16]] as const) {
  Deno.test(`pauses: commands on ${count} elements of ${elementBytes} bytes take many steps`, () => {
    const elements = elementsOf({ count, elementBytes });
    const unpaused = titles.split(" ").filter((title) => {
      const [family, command] = title.split(".");
      return longestShare(FAMILIES[family!]![command!]!(elements)) > STEP_SHARE_MAX;
    });
    assertEquals(unpaused, []);
  });
}

Deno.test("pauses: a BITFIELD of many operations takes many steps", () => {
  const operations = Array.from({ length: 2000 }, (_, i) => ["incrby", "u8", `#${i}`, "1"]);
  assert(longestShare({ commands: [["bitfield", "bits", ...operations.flat()]] }) <= STEP_SHARE_MAX);
});

Deno.test("pauses: a script reads a long range in steps, and takes in its reply in steps", async () => {
  await resetScripting();
  const { before } = FAMILIES.lists!.lrange!(elementsOf({ count: 1000, elementBytes: 3000 }));
  const commands = [["eval", "return #redis.call('lrange', 'from', 0, -1)", "0"]];
  assert(longestShare({ before: before!, commands }) <= STEP_SHARE_MAX);
});
