/** The disk usage of a node under a steady load of writes, on an ample disk and on a short one. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { world } from "../router/world.ts";
import { troublesOf } from "../../../core/platform/troubles.ts";

const MIB = 1 << 20;
const VALUE = "v".repeat(100_000);

/** One slot on machines whose disks have this much free space. Without it, they have no limit. */
async function store(config: Parameters<typeof world>[0], freeBytes?: number) {
  const base = await world({ msn: 1, copies: 1, scrubBytesPerSecond: 0, ...config });
  const { stage, connect, run, client } = base;
  const owner = stage.ownerOf("key0");
  owner.disk!.full(freeBytes);
  const connection = connect();
  return {
    ...base,
    owner,
    /** Sets these keys in one pipeline, and returns the replies other than OK. */
    async write(numbers: readonly number[]) {
      const replies = await run(
        Promise.all(numbers.map((each) => connection.send(`SET key${each} ${VALUE}`))),
      );
      return replies.filter((reply) => reply !== "OK");
    },
    async limit(bytes: number, policy: string) {
      await run(client.admin.setMaxmemory({ bytes, policy }));
      await stage.pass(1000);
    },
    pass: (ms: number) => stage.pass(ms),
    logged: (pattern: RegExp) => [...stage.cluster.counts.keys()].filter((text) => pattern.test(text)),
  };
}

/** The numbers of the five keys of a round, among this many keys. */
function keysOfRound(round: number, count: number): number[] {
  return Array.from({ length: 5 }, (_, i) => (5 * round + i) % count);
}

Deno.test("disk usage: writers wait for a slow compaction, so the files stay within their bound", async () => {
  const sizes = { segmentBytes: MIB / 2, checkpointBytes: MIB, compactBytesMin: MIB / 2 };
  const { write, owner } = await store({ ...sizes, compactStepBytes: 16 << 10 });
  const keys = 40;
  // The throttle acts on the write after the one that has passed its budget.
  const boundBytes = (2 * keys + 5) * VALUE.length + 4 * sizes.checkpointBytes + sizes.compactBytesMin;
  for (let round = 0; round < 100; round++) {
    assertEquals(await write(keysOfRound(round, keys)), []);
    const usedBytes = owner.disk!.usedBytes(Infinity);
    assert(
      usedBytes <= boundBytes,
      `round ${round} leaves ${usedBytes} bytes, and the bound is ${boundBytes}`,
    );
  }
});

/** With these sizes, the log alone would fill what the reserve leaves of a disk of 48 MiB. */
const LARGE_SIZES = {
  segmentBytes: 17 * MIB,
  checkpointBytes: 32 * MIB,
  compactBytesMin: 16 * MIB,
  compactStepBytes: 256 << 10,
  reserveBytes: 32 * MIB,
};

Deno.test("disk usage: a short disk is reclaimed early, so overwrites of data that fit go on", async () => {
  const { write } = await store(LARGE_SIZES, 48 * MIB);
  for (let round = 0; round < 80; round++) assertEquals(await write(keysOfRound(round, 80)), []);
});

Deno.test("disk usage: a cache warns of a disk that cannot hold maxmemory, and evicts instead of refusing", async () => {
  const { write, limit, logged, call, owner } = await store(LARGE_SIZES, 48 * MIB);
  const troubles = () => troublesOf(owner.world!.clock).map(({ name, cause }) => `${name}: ${cause}`);
  await limit(8 * MIB, "allkeys-lru");
  assertEquals(logged(/too small for maxmemory/), []);
  await limit(100 * MIB, "allkeys-lru");
  assertEquals(logged(/too small for maxmemory/).length, 1);
  assertMatch(troubles().join(), /^small-disk: .*keys are evicted$/);
  for (let round = 0; round < 80; round++) assertEquals(await write(keysOfRound(round, Infinity)), []);
  assertEquals(await call("EXISTS key0"), "0");
  const newest = Array.from({ length: 50 }, (_, i) => `key${399 - i}`);
  assertEquals(await call(`EXISTS ${newest.join(" ")}`), "50");
  assertEquals(logged(/disk is nearly full/).length, 1);
});

Deno.test("disk usage: a disk is too small for maxmemory only for as long as others take its space", async () => {
  const { limit, owner, pass } = await store(LARGE_SIZES, 1000 * MIB);
  const troubles = () => troublesOf(owner.world!.clock).map(({ name }) => name);
  await limit(100 * MIB, "allkeys-lru");
  assertEquals(troubles(), []);
  for (const [freeBytes, expected] of [[48 * MIB, ["small-disk"]], [1000 * MIB, []]] as const) {
    owner.disk!.full(freeBytes);
    await pass(3000);
    assertEquals(troubles(), [...expected]);
  }
});

Deno.test("disk usage: a cache keeps its keys if evicting all of them would leave the disk full", async () => {
  const { write, limit, call, owner, stage } = await store(LARGE_SIZES);
  await limit(100 * MIB, "allkeys-lru");
  await write([0, 1]);
  owner.disk!.full(0.75 * LARGE_SIZES.reserveBytes);
  await stage.pass(3000);
  assertEquals(await call("EXISTS key0 key1"), "2");
});
