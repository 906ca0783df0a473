/**
 * Moves from a Redis to `kv server` under writes. The pause lasts from the last write at Redis to the first at kv.
 */

import { assertEquals } from "@std/assert";
import { pause } from "../e2e/harness/process.ts";
import { startSource, startTarget } from "../e2e/redis/following.ts";
import { integer } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { hardware, markdownTable, rounded } from "./report.ts";

const TICK_MS = 10;
const STEADY_MS = 3000;

const { keys, writes: rate, msn } = setUp({
  keys: integer("keys", 1_000_000),
  writes: integer("writes each second", 5000),
  msn: integer("slots", 1),
});

await using stack = new AsyncDisposableStack();
const source = await startSource(stack, "redis-server", "--enable-debug-command yes");
await source.send([["DEBUG", "POPULATE", keys, "key", 100]]);
const { server, follow } = await startTarget(stack, "--msn", `${msn}`);

const startMs = performance.now();
const follower = follow(source.url);
let isWriting = true;
let count = 0;
let lastWriteMs = 0;
const writing = write();
await follower.errorLine(/^waiting for a snapshot/);
while (!follower.hasEnded && !(await source.ask("PUBLISH switch now", "WAIT 1 1000")).endsWith(":1"));
assertEquals(follower.hasEnded, false, follower.err);
const caughtUpMs = performance.now();
await pause(STEADY_MS);
isWriting = false;
await writing;
await source.caughtUp(follower);
assertEquals(await server.ask("REPLICAOF NO ONE", "INCR count"), `+OK :${count + 1}`);
const pauseMs = performance.now() - lastWriteMs;
assertEquals(await server.ask("DBSIZE"), `:${keys + 1}`);

const row = [keys, 2000 * count / (lastWriteMs - startMs), (caughtUpMs - startMs) / 1000, pauseMs];
console.log(
  markdownTable(["keys", "writes a second", "caught up after, s", "pause, ms"], [row.map(rounded)], 0),
);
console.log(hardware());

async function write(): Promise<void> {
  for (; isWriting; await pause(TICK_MS)) {
    const length = Math.ceil((performance.now() - startMs) * rate / 2000) - count;
    const pair = () => [
      ["SET", `key:${Math.floor(keys * Math.random())}`, "v".repeat(100)],
      ["INCR", "count"],
    ];
    await source.send(Array.from({ length }, pair).flat());
    count = count + length;
    lastWriteMs = performance.now();
  }
}
