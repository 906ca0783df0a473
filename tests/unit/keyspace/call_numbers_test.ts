/** A front end learns what a script has called. */

import { assertEquals } from "@std/assert";
import { calledTitle } from "../../../core/keyspace/redis/call_numbers.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { RunnableRedisUnit } from "../../../core/node/redis/runnable_unit.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { Completion } from "../../../proto/gen/kv/v1/redis.ts";
import { MemoryKeyspace } from "./memory.ts";

Deno.test("calls of scripts: a front end gets numbers that never change", async () => {
  await resetScripting();
  const script = "redis.call('set', 'k', 1) redis.call('SET', 'k', 2) redis.pcall('xinfo', 'groups', 'k')";
  const unit = new RunnableRedisUnit(newUnit([["eval", script, "0"]]));
  const numbered = Completion.decode(finished(unit.run(new MemoryKeyspace().context, MEMBER))).script!;
  assertEquals([numbered.commands, numbered.commandNumbers], [[], [241255005, 253697114]]);
  const calls = numbered.counts.map((count, i) => `${calledTitle(numbered, i)} ${count}`);
  assertEquals(calls, ["set 2", "xinfo|groups 1"]);
  assertEquals(
    calledTitle({ ...numbered, commandNumbers: [1] }, 0),
    undefined,
    "a command of a later release",
  );
});
