/**
 * A process that coordinates through kv's client. It speaks the protocol of `program.ts`, with the requests of
 * `stores.ts`. Its argument is the cluster's addresses.
 */

import { createInterface } from "node:readline";
import { connect } from "../../../core/client/package.ts";
import type { Request } from "./stores.ts";

const VALUE = "10.0.0.7:8080";
const BATCH = 1000;

const kv = connect(Deno.args[0], { timeoutMs: 30_000 });
let lead: Awaited<ReturnType<typeof kv.elect>> | undefined;

async function contend(name: string, ttlMs: number, seconds: number): Promise<number> {
  let turns = 0;
  for (const untilMs = performance.now() + 1000 * seconds; performance.now() < untilMs; turns++) {
    const lock = await kv.lock(name, { ttlMs });
    await lock.release();
  }
  return turns;
}

async function register(prefix: string, ttlMs: number, keys: number): Promise<void> {
  const session = await kv.session({ ttlMs });
  for (let first = 0; first < keys; first += BATCH) {
    const length = Math.min(BATCH, keys - first);
    await Promise.all(Array.from({ length }, (_, i) => session.put(`${prefix}${first + i}`, VALUE)));
  }
}

async function carryOut(request: Request): Promise<number | void> {
  switch (request.action) {
    case "contend":
      return await contend(request.name, 1000 * request.ttlSeconds, request.seconds);
    case "campaign":
      lead = await kv.elect(request.name, VALUE, { ttlMs: 1000 * request.ttlSeconds });
      return;
    case "resign":
      return await lead!.resign();
    case "register":
      return await register(request.name, 1000 * request.ttlSeconds, request.keys);
    case "count":
      return await kv.count(request.name);
  }
}

// An idle client would close its connections between two rounds, and an open watch keeps them.
void kv.watch("connected")[Symbol.asyncIterator]().next();
for await (const line of createInterface({ input: process.stdin })) {
  const { id, ...request } = JSON.parse(line);
  console.log(JSON.stringify({ id, result: await carryOut(request) }));
}
Deno.exit();
