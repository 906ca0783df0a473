/** Producers, released entries and claims, where the comparison with Redis cannot look: clocks and replays. */

import { assert, assertEquals } from "@std/assert";
import { Blocked } from "../../../core/keyspace/redis/command.ts";
import { startReferenceRedis } from "../../differential/redis.ts";
import { type Resp, show } from "../../differential/resp.ts";
import type { Target } from "../../differential/run.ts";
import { needs } from "../../runner/tools.ts";
import { MemoryKeyspace, type Plain } from "./memory.ts";
import { MemoryTarget } from "./memory_target.ts";

function property(redis: MemoryKeyspace, name: string): Plain | undefined {
  const words = redis.call("xinfo stream s") as Plain[];
  return words.includes(name) ? words[words.indexOf(name) + 1] : undefined;
}

Deno.test("a message is a duplicate for its window, and later messages delete it", () => {
  const redis = new MemoryKeyspace();
  redis.call("xadd s 1 f v");
  assertEquals(property(redis, "pids-tracked"), undefined);
  const first = redis.call("xadd s idmp p a * f v");
  for (let i = 0; i < 200; i++) redis.call(`xadd s maxlen 1 idmp gone${i} a * f v`);
  redis.nowMs += 99_999;
  assertEquals([redis.call("xadd s idmp p a * f v"), property(redis, "pids-tracked")], [first, 201]);
  redis.nowMs += 1;
  assertEquals([property(redis, "pids-tracked"), property(redis, "iids-tracked")], [0, 0]);
  assert(redis.call("xadd s idmp p a * f v") !== first);
  redis.collect();
  const pages = redis.pages.size;
  for (let i = 0; i < 60; i++) {
    redis.nowMs += 100_000;
    redis.call(`xadd s maxlen 1 idmp p ${i} * f v`);
  }
  redis.collect();
  assert(redis.pages.size < pages / 3, `${redis.pages.size} of ${pages} pages are left`);
  assertEquals(redis.audit(), []);
});

Deno.test("a replay follows the source's verdict on a duplicate, whatever kv's clock says", () => {
  const redis = new MemoryKeyspace();
  redis.session.isReplay = true;
  // By kv's clock, the first message has long expired, and the second has not.
  redis.call("xadd s idmp p a 5-0 f v");
  redis.call("xadd s idmp p a * f v");
  redis.call(`xadd s idmp p b ${redis.nowMs}-0 f v`);
  redis.call(`xadd s idmp p b ${redis.nowMs}-1 f v`);
  assertEquals(redis.call("xlen s"), 3);
  redis.session.isReplay = false;
  assertEquals(redis.call("xadd s idmp p b * f v"), `${redis.nowMs}-1`);
});

Deno.test("a claim that blocks says when the next entry is due, and costs the same behind a backlog", () => {
  const redis = new MemoryKeyspace();
  redis.call("xgroup create s g 0 mkstream");
  for (let i = 1; i <= 3000; i++) redis.call(`xadd s ${i} f v`);
  redis.call("xreadgroup group g ann streams s >");
  redis.nowMs += 400;
  const claim = () => redis.dispatch("xreadgroup group g bob block 0 claim 1000 streams s >".split(" "));
  claim();
  const result = claim();
  assert(result instanceof Blocked);
  assertEquals([result.dueInMs, result.retry?.slice(4, 6)], [600, ["claim", "1000"]]);
  assert(redis.spent < 100, `${redis.spent}`);
});

Deno.test(
  "producers and released entries pass between kv and Redis by DUMP and RESTORE",
  needs("redis-8"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const kv = new MemoryTarget();
    const redis = await startReferenceRedis(stack);
    const say = (side: Target, text: string) => side.send(text.split("; ").map((call) => call.split(" ")));
    const messages = `xadd s idmp p a * f ${"v".repeat(16_378)}; xadd s idmpauto p * a b c d`;
    const claimed = ({ items }: Resp) =>
      items![0]!.items![1]!.items!.map(({ items }) => show(items![0]!) + show(items![3]!));
    for (const [from, to] of [[kv, redis], [redis, kv]] as const) {
      await say(from, "del s; xadd s 9000000000000-0 f v; xcfgset s idmp-maxsize 7; xgroup create s g 0");
      const ids = await say(from, messages);
      await say(
        from,
        `xreadgroup group g ann streams s >; xnack s g fatal ids 2 ${ids[1]!.text} ${ids[0]!.text}`,
      );
      const [payload] = await say(from, "dump s");
      await to.send([["restore", "s", "0", payload!.text!, "replace"]]);
      assertEquals(await say(to, messages), ids);
      const claim = "xreadgroup group g bob claim 3600000 streams s >";
      assertEquals(claimed((await say(to, claim))[0]!), claimed((await say(from, claim))[0]!));
    }
  },
);

/** A stream of so many entries, of which the group `dead` has read all, and acknowledged none. */
function withBacklog(length: number): MemoryKeyspace {
  const redis = new MemoryKeyspace();
  redis.call("xgroup create s dead 0 mkstream");
  for (let i = 1; i <= length; i++) redis.call(`xadd s ${i} f v`);
  redis.call("xreadgroup group dead ann streams s >");
  return redis;
}

Deno.test("trimming does not walk the backlog of a dead consumer", () => {
  const redis = withBacklog(8000);
  const assertCheap = (call: string, deleted: number) => {
    assertEquals(redis.call(call), deleted, call);
    assert(redis.spent < 1000, `${call}: ${redis.spent}`);
  };
  redis.call("xack s dead 3000 7999");
  assertCheap("xtrim s acked maxlen 10", 2);
  redis.call("xackdel s dead ids 1 8000");
  redis.call("xack s dead 5000");
  assertCheap("xtrim s acked maxlen ~ 10", 1);
  redis.call("xtrim s maxlen 20");
  assertCheap("xtrim s delref maxlen 19", 1);
});

Deno.test("exact trimming finds a free entry beside a pending one that was deleted", () => {
  const redis = withBacklog(2000);
  redis.call("xgroup create s other 1500");
  redis.call("xreadgroup group other bob streams s >");
  redis.call("xdel s 701");
  redis.call("xack s dead 700 1200 1700");
  assertEquals(redis.call("xtrim s acked maxlen 0"), 2);
  assertEquals([redis.call("xrange s 700 700"), redis.call("xrange s 1200 1200")], [[], []]);
});
