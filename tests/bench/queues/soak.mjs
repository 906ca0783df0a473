/**
 * Runs a BullMQ queue, a cache and searches at fixed rates, and keeps its own account. It speaks the protocol of
 * program.ts: its one request ends the load, and gets the `Audit` of steady/soak.ts once the queue has drained.
 */

import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

const { connection, jobsPerSecond, callsPerSecond, searchesPerSecond, stallMs, drainMs } = JSON.parse(
  process.argv[2],
);
/** Calls come in bunches, which costs far less CPU time than waking every process for each. */
const TICK_MS = 500;
/** Reads and overwrites go to this many of the newest keys. Names never return, so whatever a key leaves behind adds up. */
const RECENT = 3000;
const RETENTION = { removeOnComplete: 500, removeOnFail: 100 };

const audit = {
  calls: 0,
  hits: 0,
  wrongValues: 0,
  searches: 0,
  reports: 0,
  wrongResults: 0,
  stalls: 0,
  longestMs: {},
  errors: {},
};
const below = (bound) => Math.floor(Math.random() * bound);
let isEnding = false;

function countError({ message }) {
  const kind = message.replaceAll(/\d+/g, "N").slice(0, 100);
  audit.errors[kind] = (audit.errors[kind] ?? 0) + 1;
}

/** Resolves with the reply to a call that has just been sent, and counts the wait for it. */
async function timed(kind, reply) {
  const startMs = performance.now();
  try {
    return await reply;
  } finally {
    const takenMs = performance.now() - startMs;
    if (takenMs > stallMs) audit.stalls++;
    audit.longestMs[kind] = Math.max(audit.longestMs[kind] ?? 0, takenMs);
  }
}

/** It does not make up for ticks that a stall has cost. */
async function pace(perSecond, call) {
  while (!isEnding) {
    const tick = sleep(TICK_MS);
    await Promise.all(Array.from({ length: perSecond * TICK_MS / 1000 }, () => call().catch(countError)));
    await tick;
  }
}

const redis = new Redis(connection).on("error", countError);
let newest = 0;
const recent = () => Math.max(0, newest - below(RECENT));
const ttlSeconds = () => 5 + below(600);
/** From 100 bytes to 22 kB. */
const pageOf = (number) => `${number};`.padEnd(100 + number * 7919 % 22_000, `${number}`);

function check(found, expected) {
  if (found !== null) audit[found === expected ? "hits" : "wrongValues"]++;
}

const writePage = (number) => redis.set(`page:${number}`, pageOf(number), "EX", ttlSeconds());

async function readPages(length) {
  const numbers = Array.from({ length }, recent);
  const keys = numbers.map((number) => `page:${number}`);
  const pages = length === 1 ? [await redis.get(keys[0])] : await redis.mget(keys);
  pages.forEach((page, i) => check(page, pageOf(numbers[i])));
}

async function writeSession(key, field) {
  const replies = await redis.multi().hset(key, field, key + field).expire(key, ttlSeconds()).exec();
  for (const [error] of replies) if (error) throw error;
}

async function readSession(key) {
  for (const [field, value] of Object.entries(await redis.hgetall(key))) check(value, key + field);
}

async function useCache() {
  const draw = below(100);
  const session = `session:${recent() >> 4}`;
  if (draw < 30) await writePage(++newest);
  else if (draw < 40) await writePage(recent());
  else if (draw < 65) await readPages(1);
  else if (draw < 75) await readPages(10);
  else if (draw < 90) await writeSession(session, `field${below(20)}`);
  else await readSession(session);
  audit.calls++;
}

const SCHEMA = "$.user AS user TAG $.turn AS turn NUMERIC $.title AS title TEXT";
/** The busy chats have no TTL, so they are never evicted. Each keeps this many messages. */
const BUSY = { chats: 4, messages: 400 };
const SEARCHES_PER_REPORT = 20;
const writeChat = (
  key,
  user,
  title,
) => ["JSON.SET", key, "$", JSON.stringify({ user, title, turn: 0, messages: [] })];
const searcher = new Redis({ ...connection, protocol: 2 }).on("error", countError);
const reporter = searcher.duplicate().on("error", countError);
/**
 * Each busy chat's function that sends a write, on a connection of its own. A connection commits its writes to different
 * slots one after the other, so turns that shared one would wait for each other.
 */
const writers = Array.from({ length: BUSY.chats }, () => {
  const writer = searcher.duplicate().on("error", countError);
  return (...words) => timed("a write of a chat", writer.call(...words));
});
const search = (...words) => timed("a search", searcher.call("FT.SEARCH", "chats", ...words));
let turns = 0;
let lastReport;

/** Creates the index and the busy chats. As in the load, an error is counted and ends nothing. */
async function prepareIndex() {
  const [write] = writers;
  while (!isEnding) {
    try {
      for (let i = 0; i < BUSY.chats; i++) await write(...writeChat(`chat:busy${i}`, "busy", "busy"));
      if ((await searcher.call("FT._LIST")).includes("chats")) return;
      await write(...`FT.CREATE chats ON JSON PREFIX 1 chat: SCHEMA ${SCHEMA}`.split(" "));
    } catch (error) {
      countError(error);
      await sleep(TICK_MS);
    }
  }
}

/** Adds a chat with new words, for eviction to take. It also appends to a busy chat, which a search must then find. */
async function useIndex() {
  const turn = ++turns;
  const write = writers[turn % BUSY.chats];
  const title = Array.from({ length: 40 }, (_, i) => `word${i % 2 === 0 ? below(500) : turn + i}`).join(" ");
  await write(...writeChat(`chat:${turn}`, `user${below(50)}`, title));
  await write("EXPIRE", `chat:${turn}`, ttlSeconds());
  const busy = `chat:busy${turn % BUSY.chats}`;
  await write("JSON.ARRAPPEND", busy, "$.messages", JSON.stringify(title));
  await write("JSON.ARRTRIM", busy, "$.messages", -BUSY.messages, -1);
  await write("JSON.SET", busy, "$.turn", turn);
  const found = await search(`@turn:[${turn} ${turn}]`, "RETURN", 1, "turn");
  audit[found.join() === `1,${busy},turn,${turn}` ? "searches" : "wrongResults"]++;
  if (turn % SEARCHES_PER_REPORT === 0) lastReport = timed("a report", report()).catch(countError);
}

/** Reads all chats beside the other calls. It must count each busy one once. */
async function report() {
  const stages = "LOAD 2 @user @title GROUPBY 1 @user REDUCE COUNT 0 AS chats";
  const [, ...groups] = await reporter.call("FT.AGGREGATE", "chats", "*", ...stages.split(" "));
  audit[
    groups.some((group) => group.join() === `user,busy,chats,${BUSY.chats}`) ? "reports" : "wrongResults"
  ]++;
}

const added = [];
const runs = new Map();
const stalled = new Map();
const countIn = (counts, id) => void counts.set(id, (counts.get(id) ?? 0) + 1);
const queue = new Queue("soak", { connection, defaultJobOptions: RETENTION }).on("error", countError);
const runJob = ({ id }) => Promise.resolve(countIn(runs, id));
const worker = new Worker(queue.name, runJob, { connection, concurrency: 5 })
  .on("error", countError).on("stalled", (id) => countIn(stalled, id));
// A worker whose first INFO has failed spins forever, and no timer or socket gets a turn.
await worker.waitUntilReady().catch((error) => {
  console.error(`BullMQ could not start: ${error.message}`);
  process.exit(1);
});
let next = 0;

async function addJob() {
  const options = { jobId: `job-${next++}`, ...[{ delay: 2000 }, { priority: 1 }][below(10)] };
  await queue.add("job", { text: "x".repeat(500) }, options);
  added.push(options.jobId);
}

async function drain() {
  const untilMs = performance.now() + drainMs;
  const left = () =>
    queue.getJobCountByTypes("waiting", "active", "delayed", "prioritized").catch(countError);
  while (await left() !== 0 && performance.now() < untilMs) await sleep(TICK_MS);
  return {
    jobs: added.length,
    lost: added.filter((id) => !runs.has(id)).length,
    doubled: [...runs].filter(([id, count]) => count > 1 + (stalled.get(id) ?? 0)).length,
    stalledJobs: stalled.size,
    left: await left(),
  };
}

const loads = [
  pace(jobsPerSecond, () => timed("adding a job", addJob())),
  pace(callsPerSecond, () => timed("a cache call", useCache())),
  prepareIndex().then(() => pace(searchesPerSecond, useIndex)),
];
for await (const line of createInterface({ input: process.stdin })) {
  isEnding = true;
  await Promise.all(loads);
  await lastReport;
  console.log(JSON.stringify({ id: JSON.parse(line).id, result: { ...await drain(), ...audit } }));
}
process.exit(0);
