/** Streams, where the comparison with Redis cannot look: clocks, approximate trimming, blocking, pages and limits. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Refusal } from "../../../core/keyspace/context.ts";
import { Blocked } from "../../../core/keyspace/redis/command.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { MemoryKeyspace, overlongElement, type Plain, plain } from "./memory.ts";

function filled(length: number, value = "v"): MemoryKeyspace {
  const redis = new MemoryKeyspace();
  for (let n = 1; n <= length; n++) redis.call("xadd", "s", n, "f", value);
  return redis;
}

/** The IDs in the reply of XREAD or XREADGROUP for one stream. */
function idsRead(reply: Plain): string[] {
  return reply === null ? [] : (reply as [string, [string][]][])[0]![1].map(([id]) => id);
}

function blocked(redis: MemoryKeyspace, command: string): Blocked {
  const result = redis.dispatch(command.split(" "));
  assert(result instanceof Blocked);
  return result;
}

/** One stream with the group `g`, whose entries have the IDs 1-0, 2-0 and so on. */
class Model {
  entries: number[] = [];
  last = 0;
  delivered = 0;
  readonly pending = new Map<number, { owner: string; atMs: number; times: number }>();

  pendingOf(owner?: string): number[] {
    const ids = [...this.pending.keys()].sort((a, b) => a - b);
    return ids.filter((id) => owner === undefined || this.pending.get(id)!.owner === owner);
  }
}

const spelled = (ids: readonly number[]) => ids.map((id) => `${id}-0`);

function step(redis: MemoryKeyspace, model: Model, random: SeededRandom): void {
  const owner = random.pick(["a", "ab", "b".repeat(300)]);
  const some = random.pick([model.last - random.below(50), random.pick([0, ...model.pending.keys()])]);
  const id = Math.max(some, 0);
  const count = 1 + random.below(40);
  const kind = random.below(100);
  if (kind < 30) {
    for (let n = 0; n < count; n++) {
      model.entries.push(++model.last);
      redis.call("xadd", "s", model.last, "f", "v".repeat(random.pick([1, 60, 1500])));
    }
  } else if (kind < 55) {
    const due = model.entries.filter((each) => each > model.delivered).slice(0, count);
    assertEquals(idsRead(redis.call(`xreadgroup group g ${owner} count ${count} streams s >`)), spelled(due));
    for (const each of due) model.pending.set(model.delivered = each, { owner, atMs: redis.nowMs, times: 1 });
  } else if (kind < 70) {
    const ids = Array.from({ length: count }, (_, n) => id + n);
    assertEquals(
      redis.call("xack", "s", "g", ...ids),
      ids.filter((each) => model.pending.delete(each)).length,
    );
  } else if (kind < 80) {
    assertEquals(redis.call("xdel", "s", id), Number(model.entries.includes(id)));
    model.entries = model.entries.filter((each) => each !== id);
  } else if (kind < 96) {
    const known = model.pending.get(id);
    const isDue = known !== undefined && model.entries.includes(id) && redis.nowMs - known.atMs >= 500;
    assertEquals(redis.call(`xclaim s g ${owner} 500 ${id}`)?.toString().startsWith(`${id}-0,f,v`), isDue);
    if (isDue) model.pending.set(id, { owner, atMs: redis.nowMs, times: known.times + 1 });
    if (!model.entries.includes(id)) model.pending.delete(id);
  } else if (kind < 98) {
    const owned = model.pendingOf(owner);
    assertEquals(redis.call("xgroup", "delconsumer", "s", "g", owner), owned.length);
    for (const each of owned) model.pending.delete(each);
  } else {
    assertEquals(
      redis.call("xtrim s maxlen 600"),
      model.entries.splice(0, model.entries.length - 600).length,
    );
  }
}

Deno.test("streams: entries and pending entries agree with a model, and no page leaks", () => {
  const redis = new MemoryKeyspace();
  const model = new Model();
  const random = new SeededRandom(1);
  for (const group of ["before", "g", "later"]) redis.call("xgroup", "create", "s", group, 0, "mkstream");
  for (let n = 1; n <= 1000; n++) {
    redis.nowMs += random.below(20);
    step(redis, model, random);
    if (n % 100 !== 0) continue;
    assertEquals(idsRead(redis.call("xread streams s 0")), spelled(model.entries));
    for (const owner of [undefined, "a", "ab"]) {
      const expected = model.pendingOf(owner).map((id) => {
        const { owner, atMs, times } = model.pending.get(id)!;
        return [`${id}-0`, owner, redis.nowMs - atMs, times];
      });
      assertEquals(redis.call(`xpending s g - + 1000000 ${owner ?? ""}`.trim()), expected);
    }
    assertEquals(redis.audit(), []);
  }
  assert(model.pending.size > 100 && redis.pages.size > 100, "both trees have pages");
  assertEquals([redis.call("xgroup destroy s g"), redis.call("xtrim s maxlen 0")], [1, model.entries.length]);
  redis.collect();
  assertEquals([redis.pages.size, redis.call("type s")], [0, "+stream"]);
});

Deno.test("streams: IDs follow the clock, and rise when it stands still or goes back", () => {
  const redis = new MemoryKeyspace();
  const ids = [5000.7, 5000.9, 4000, 5001].map((nowMs) => {
    redis.nowMs = nowMs;
    return redis.call("xadd s * f v");
  });
  assertEquals(ids, ["5000-0", "5000-1", "5000-2", "5001-0"]);
  redis.call("xadd s 6000-18446744073709551615 f v");
  assertEquals(redis.call("xadd s * f v"), "6001-0");
});

Deno.test("streams: ~ trims in steps, never below the threshold or beyond LIMIT", () => {
  const redis = filled(1050);
  const trimmed = [
    "maxlen ~ 951",
    "maxlen ~ 940",
    "maxlen ~ 0 limit 99",
    "maxlen ~ 0 limit 250",
    "minid ~ 550",
  ]
    .map((options) => redis.call(`xtrim s ${options}`));
  assertEquals(trimmed, [0, 100, 0, 200, 200]);
  assertEquals([redis.call("xtrim s maxlen ~ 0"), redis.call("xlen s")], [550, 0]);
  assertEquals(filled(20, "v".repeat(5000)).call("xtrim s maxlen ~ 17"), 3, "long entries go one by one");
});

Deno.test("streams: a blocked XREAD resolves $ once", () => {
  const redis = filled(2);
  const { keys, timeoutMs, retry } = blocked(redis, "xread block 70 streams s other s $ $ 9");
  assertEquals([keys, timeoutMs], [["s", "other"], 70]);
  assert(redis.dispatch(retry!) instanceof Blocked);
  redis.call("xadd s 3 f v");
  assertEquals(redis.call(...retry!), [["s", [["3-0", ["f", "v"]]]]]);
  assertEquals(
    plain(redis.atomically((session) => session.call("xread block 0 streams s $".split(" ")))),
    null,
  );
});

Deno.test("streams: a blocked XREADGROUP writes once a second at most, and learns that its group or key has gone", () => {
  const redis = filled(1);
  redis.call("xgroup create s g $");
  for (const passedMs of [0, 5000]) {
    redis.nowMs += passedMs;
    redis.call("xreadgroup group g c streams s >");
    assertEquals(redis.call("xinfo consumers s g"), [["name", "c", "pending", 0, "idle", 0, "inactive", -1]]);
  }
  redis.nowMs += 999;
  const before = [...redis.keys.values()][0];
  const { retry } = blocked(redis, "xreadgroup noack block 0 group g c streams s >");
  assert([...redis.keys.values()][0] === before);
  redis.session.isWoken = true;
  redis.call("xadd s 2 f v");
  assertEquals([idsRead(redis.call(...retry!)), redis.call("xpending s g - + 9")], [["2-0"], []]);
  redis.call("xgroup destroy s g");
  assertEquals(
    redis.call(...retry!),
    "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option",
  );
  redis.call("set s text");
  assertEquals(redis.call(...retry!), "-WRONGTYPE Operation against a key holding the wrong kind of value");
});

Deno.test("streams: a long backlog is delivered whole, and short commands stay cheap beside it", () => {
  const length = 15_000;
  const redis = filled(length);
  redis.call("xgroup create s g 0");
  const delivered = idsRead(redis.call("xreadgroup group g c streams s >"));
  assertEquals(delivered, spelled(Array.from({ length }, (_, i) => i + 1)));
  for (
    const command of [
      "xadd s * f v",
      "xreadgroup group g d streams s >",
      "xreadgroup group g c count 3 streams s 7000",
      "xrevrange s 9000 - count 3",
      "xdel s 7777",
      "xack s g 7000",
      "xclaim s g d 0 8000",
      "xautoclaim s g d 0 9000 count 3",
      "xpending s g",
      "xpending s g 5000 + 3 c",
      "xinfo groups s",
      "xinfo stream s full",
      "xtrim s minid 14000",
      "xgroup destroy s g",
    ]
  ) {
    const reply = redis.call(command);
    assert(!String(reply).startsWith("-") && redis.spent < 600, `${command}: ${reply}, ${redis.spent} units`);
  }
  assertEquals(redis.audit(), []);
});

Deno.test("streams: long entries are delivered and claimed a few at a time", () => {
  const redis = filled(5, "v".repeat(22 << 20));
  redis.budget = Infinity;
  redis.call("xgroup create s g 0");
  const read = (id: string) => idsRead(redis.call(`xreadgroup group g c count 5 streams s ${id}`));
  assertEquals([read(">"), read(">"), read("0")], [["1-0", "2-0"], ["3-0", "4-0"], ["1-0", "2-0"]]);
  const [cursor, claimed] = redis.call("xautoclaim s g d 0 0") as [string, Plain[]];
  assertEquals([cursor, claimed.length], ["3-0", 2]);
});

Deno.test("streams: an entry or a name over its limit is refused, and nothing changes", () => {
  const redis = filled(1);
  redis.call("xgroup create s g 0");
  const before = redis.call("xinfo stream s full");
  const name = "n".repeat(61_441);
  assertThrows(() => redis.call("xadd", "s", "*", "f", overlongElement()), Refusal, "limit of 535822336");
  assertThrows(() => redis.call(`xgroup create s ${name} 0`), Refusal, "limit of 61440");
  assertThrows(() => redis.call(`xreadgroup group g ${name} streams s >`), Refusal, "limit of 61440");
  assertEquals(redis.call("xinfo stream s full"), before);
});

Deno.test("ENTRIESREAD is cut down to the entries that were added, and survives a restore", () => {
  const kv = new MemoryKeyspace();
  const entriesRead = (key: string) => {
    const [group = []] = kv.call("xinfo", "groups", key) as Plain[][];
    return group[group.indexOf("entries-read") + 1];
  };
  for (const id of [1, 2, 3]) kv.call("xadd", "s", id, "f", "v");
  kv.call("xgroup create s g 0 entriesread 5");
  assertEquals(entriesRead("s"), 3);
  kv.call("xgroup setid s g 2 entriesread 2");
  kv.call("restore", "copy", 0, kv.call("dump s") as string);
  assertEquals(entriesRead("copy"), 2);
  kv.call("xgroup setid s g 2 entriesread 4");
  assertEquals(entriesRead("s"), 3);
  kv.call("xgroup create empty g 0 mkstream entriesread 5");
  assertEquals(entriesRead("empty"), 0);
});
