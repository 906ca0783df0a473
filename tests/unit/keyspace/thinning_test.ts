/** Collections that lose most of their elements give their pages back. */

import { assert, assertEquals } from "@std/assert";
import { MemoryKeyspace } from "./memory.ts";

const COUNT = 4000;
const ALL = Array.from({ length: COUNT }, (_, n) => n);
const nameOf = (n: number) => `user:${String(n).padStart(24, "0")}`;

interface Kind {
  add(n: number): string;
  /** The commands that remove these elements, which ascend. */
  remove(numbers: number[]): string[];
  readonly read: string;
}

const singly = (command: (n: number) => string) => (numbers: number[]) =>
  numbers.toSorted((a, b) => a * 7919 % 1009 - b * 7919 % 1009).map(command);
const inBulk = (command: string, wordsOf: (n: number) => string) => (numbers: number[]) =>
  [0, 1, 2].map((part) => `${command} ${numbers.filter((n) => n % 3 === part).map(wordsOf).join(" ")}`);
const inRuns = (command: (first: number, last: number) => string) => (numbers: number[]) => {
  const lasts = numbers.filter((n, i) => numbers[i + 1] !== n + 1);
  return numbers.filter((n, i) => numbers[i - 1] !== n - 1).map((first, i) => command(first, lasts[i]!));
};

const HASH = { add: (n: number) => `HSET k ${nameOf(n)} ${n}`, read: "HGETALL k" };
const ZSET = { add: (n: number) => `ZADD k ${n} ${nameOf(n)}`, read: "ZRANGE k 0 -1" };
const KINDS: Record<string, Kind> = {
  "HDEL": { ...HASH, remove: singly((n) => `HDEL k ${nameOf(n)}`) },
  "a long HDEL": { ...HASH, remove: inBulk("HDEL k", nameOf) },
  "ZREM": { ...ZSET, remove: singly((n) => `ZREM k ${nameOf(n)}`) },
  "ZREMRANGEBYSCORE": { ...ZSET, remove: inRuns((first, last) => `ZREMRANGEBYSCORE k ${first} ${last}`) },
  "a long SREM": { add: (n) => `SADD k ${nameOf(n)}`, remove: inBulk("SREM k", nameOf), read: "SMEMBERS k" },
  "LREM": {
    add: (n) => `RPUSH k ${nameOf(n)}`,
    remove: (numbers) => numbers.map((n) => `LREM k 1 ${nameOf(n)}`),
    read: "LRANGE k 0 -1",
  },
  "XDEL": {
    add: (n) => `XADD k ${n + 1}-1 f ${nameOf(n)}`,
    remove: singly((n) => `XDEL k ${n + 1}-1`),
    read: "XRANGE k - +",
  },
};

function keyspaceOf(commands: readonly string[]): MemoryKeyspace {
  const keyspace = new MemoryKeyspace();
  for (const command of commands) keyspace.call(command);
  keyspace.collect();
  assertEquals(keyspace.audit(), []);
  return keyspace;
}

function assertAsFresh(aged: MemoryKeyspace, fresh: MemoryKeyspace, read: string): void {
  assertEquals(aged.call(read), fresh.call(read));
  assert(aged.pages.size <= 2 * fresh.pages.size, `${aged.pages.size} pages, and fresh ${fresh.pages.size}`);
  assert(aged.spent <= 2 * fresh.spent, `reading takes ${aged.spent} fuel, and fresh ${fresh.spent}`);
}

/** Splits the numbers at random into a small part and the rest. */
function thinned(share: number): { kept: number[]; gone: number[] } {
  const { random } = new MemoryKeyspace().context;
  const { kept = [], gone = [] } = Object.groupBy(ALL, () => random() < share ? "kept" : "gone");
  return { kept, gone };
}

for (const [name, { add, remove, read }] of Object.entries(KINDS)) {
  Deno.test(`thinning: after ${name}, a collection costs at most twice a fresh copy`, () => {
    const { kept, gone } = thinned(0.06);
    assertAsFresh(keyspaceOf([...ALL.map(add), ...remove(gone)]), keyspaceOf(kept.map(add)), read);
  });
}

Deno.test("thinning: acknowledged entries leave no thin pages among a group's pending ones", () => {
  const { kept, gone } = thinned(0.06);
  const { add } = KINDS.XDEL!;
  const delivery = ["XGROUP CREATE k g 0", "XREADGROUP GROUP g c STREAMS k >"];
  const acks = singly((n) => `XACKDEL k g IDS 1 ${n + 1}-1`)(gone);
  const aged = keyspaceOf([...ALL.map(add), ...delivery, ...acks]);
  assertAsFresh(aged, keyspaceOf([...kept.map(add), ...delivery]), "XPENDING k g - + 9999");
});

Deno.test("thinning: fields that expire leave no thin pages", () => {
  const { kept } = thinned(0.06);
  const add = (n: number) => `HSETEX k EX ${kept.includes(n) ? 9000 : 1} FIELDS 1 ${nameOf(n)} ${n}`;
  const aged = keyspaceOf(ALL.map(add));
  aged.nowMs += 2000;
  aged.call("HKEYS k");
  assertAsFresh(aged, keyspaceOf(kept.map(add)), "HGETALL k");
});

for (const [how, commands] of Object.entries({ "singly": singly, "in bulk": undefined })) {
  Deno.test(`thinning: short values move together when the long ones between them go or shrink, ${how}`, () => {
    const numbers = ALL.slice(0, 1500);
    const long = numbers.filter((n) => n % 2 === 0);
    const filling = numbers.map((n) => n % 2 === 0 ? `HSET k ${nameOf(n)} ${"v".repeat(1500)}` : HASH.add(n));
    const each = (command: string, wordsOf: (n: number) => string) =>
      (commands?.((n) => `${command} ${wordsOf(n)}`) ?? inBulk(command, wordsOf))(long);
    const check = (aging: string[], left: number[]) => {
      const aged = keyspaceOf([...filling, ...aging]);
      const fresh = keyspaceOf(left.map(HASH.add));
      assertEquals(aged.call(HASH.read), fresh.call(HASH.read));
      assert(
        aged.pages.size <= 2 * fresh.pages.size,
        `${aged.pages.size} pages, and fresh ${fresh.pages.size}`,
      );
    };
    check(each("HDEL k", nameOf), numbers.filter((n) => n % 2 === 1));
    check(each("HSET k", (n) => `${nameOf(n)} ${n}`), numbers);
  });
}

const SWINGS = {
  "a hash": (value: string) => [`HSET k swing ${value}`, "HDEL k swing"],
  "a list": (value: string) => [`RPUSH k ${value}`, "RPOP k"],
};

for (const [type, swingOf] of Object.entries(SWINGS)) {
  Deno.test(`thinning: an element that comes and goes in ${type} of any size changes one page at most`, () => {
    for (const bytes of [10, 150, 330, 450]) {
      const keyspace = new MemoryKeyspace();
      const pagesChangedBy = (command: string) => {
        const before = new Map(keyspace.pages);
        keyspace.call(command);
        const names = new Set([...before.keys(), ...keyspace.pages.keys()]);
        return [...names].filter((name) => before.get(name) !== keyspace.pages.get(name)).length;
      };
      const swing = () => swingOf("v".repeat(bytes)).map(pagesChangedBy);
      for (let n = 0; n < 80; n++) {
        const value = "v".repeat(n % 2 === 0 ? 70 : Math.min(bytes, 330));
        keyspace.call(type === "a hash" ? `HSET k ${n} ${value}` : `RPUSH k ${value}`);
        for (let i = 0; i < 3; i++) swing();
        assert(Math.max(...swing()) <= 1, `${bytes} bytes beside ${n + 1} elements`);
      }
    }
  });
}

Deno.test("thinning: a member that comes and goes among wide leaves does not keep splitting and merging them", () => {
  for (const [others, bytes] of [[30, 10], [30, 3000], [120, 120], [900, 10], [900, 2500]] as const) {
    const keyspace = new MemoryKeyspace();
    const swing = () =>
      ["SADD", "SREM"].map((command) => {
        const before = new Set(keyspace.pages.keys());
        keyspace.call(command, "k", "v".repeat(bytes));
        return before.symmetricDifference(new Set(keyspace.pages.keys())).size;
      });
    // A set with a long member is hashed from the start.
    keyspace.call("SADD", "k", "x".repeat(600));
    for (let n = 0; n < 200; n++) {
      keyspace.call("SADD", "k", `${n}`.padEnd(others, "."));
      for (let i = 0; i < 3; i++) swing();
      assertEquals(swing(), [0, 0], `${bytes} bytes beside ${n + 1} members of ${others}`);
    }
  }
});

Deno.test("thinning: HSCAN returns each field that stays, while pages merge under its cursor", () => {
  const { kept, gone } = thinned(0.06);
  const keyspace = keyspaceOf(ALL.map(HASH.add));
  const found: string[] = [];
  let cursor = "0";
  do {
    const [next, names] = keyspace.call(`HSCAN k ${cursor} COUNT 40 NOVALUES`) as [string, string[]];
    found.push(...names);
    cursor = next;
    for (const n of gone.splice(0, 300)) keyspace.call(`HDEL k ${nameOf(n)}`);
  } while (cursor !== "0");
  const staying = kept.map(nameOf);
  assertEquals([gone, found.filter((name) => staying.includes(name)).sort()], [[], staying]);
});
