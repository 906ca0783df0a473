/** Replies that are written from pages, or in parts, equal those that are made of values. */

import { assert, assertEquals } from "@std/assert";
import { RangeReply } from "../../../core/keyspace/redis/range_reply.ts";
import { decodeReply, encodeInSteps, encodeReply, type Reply } from "../../../core/keyspace/redis/reply.ts";
import { commandNamed } from "../../../core/keyspace/redis/table.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { MemoryKeyspace } from "./memory.ts";

const RANGES = [
  "lrange l 0 -1",
  "lrange l 3 -4",
  "lrange l 5 2",
  "hgetall h",
  "hkeys h",
  "hvals h",
  "smembers s",
  "zrange z 1 -2",
  "zrevrange z 2 700",
  "zrevrangebyscore z 900 1 limit 1 300",
];

for (const count of [0, 9, 100, 3000]) {
  Deno.test(`ranges of ${count} elements have the same bytes from pages as from strings`, () => {
    const keyspace = new MemoryKeyspace();
    const names = Array.from(
      { length: count },
      (_, i) => "\xff\r\n".repeat(i === 500 ? 400_000 : i % 15) + `n${i}`,
    );
    if (count > 0) {
      keyspace.dispatch(["rpush", "l", "", ...names]);
      keyspace.dispatch(["sadd", "s", "", ...names]);
      keyspace.dispatch(["hset", "h", ...names.flatMap((name) => [name, name.slice(2)])]);
      keyspace.dispatch(["zadd", "z", ...names.flatMap((name, i) => [`${i}`, name])]);
    }
    for (const protocol of [2, 3] as const) {
      for (const args of RANGES.map((text) => text.split(" "))) {
        const written = keyspace.atomically((session) => {
          const reply = commandNamed(args[0])!.run(session, args);
          assert(reply instanceof RangeReply);
          return finished(reply.encode(protocol, session, 0));
        });
        assert(
          readBinary(written) === readBinary(encodeReply(keyspace.dispatch(args) as Reply, protocol)),
          args.join(" "),
        );
      }
    }
  });
}

Deno.test("a reply in parts stays whole while other replies are encoded between its steps", () => {
  const reply = Array.from(
    { length: 5000 },
    (_, i) => [i, null, [], "\xfe".repeat(i % 2000 === 7 ? 200_000 : i % 300)],
  );
  const steps = encodeInSteps(reply, 2, new MemoryKeyspace().session, 0);
  let step = steps.next();
  for (; !step.done; step = steps.next()) encodeReply(["other", ["reply"]], 2);
  assertEquals(decodeReply(readBinary(step.value), String), [reply, step.value.length]);
});
