/** Ages a server's data by refills, random deletes and expiry, and compares its costs with those of a fresh copy. */

import { freePort } from "../../e2e/harness/ports.ts";
import { eventually, KvProcess, pause, TempDirectory } from "../../e2e/harness/process.ts";
import { usedUs } from "../cpu_time.ts";
import { rounded } from "../report.ts";
import { prepareWith } from "../stores/redis_loads.ts";
import type { Finding } from "./finding.ts";
import { liveMemoryOf } from "./live_memory.ts";
import { bytesBelow } from "./mixed.ts";

/** Each round adds records, of which a share stays. It also removes a share of those that earlier rounds have left. */
const ROUND = { ms: 10_000, records: 3000, stayingShare: 0.1, olderLeavingShare: 0.1 };
const TTL_MS = 500;
/** The time that expiry, compaction and the search index get to come to rest. */
const REST_MS = 10_000;
/** The data files may keep this much garbage whatever their size. The default would exceed all data of this run. */
const COMPACT_BYTES_MIN = "128KiB";
const RATIO_MAX = 2;
/** The cheapest of several turns counts, since warming up and other processes only add time. */
const READING = { turns: 12, readsPerTurn: 50 };
const MIB = 2 ** 20;

const SETUP = [
  "FT.CREATE idx PREFIX 1 doc: SCHEMA n NUMERIC text TEXT",
  "XGROUP CREATE stream group 0 MKSTREAM",
];
/** The keys that exist besides those of the records. */
const COLLECTIONS = 5;
const READS = [
  "KEYS *",
  "HGETALL hash",
  "SMEMBERS set",
  "ZRANGE zset 0 -1",
  "LRANGE list 0 -1",
  "XRANGE stream - +",
  "XPENDING stream group - + 100000",
  "FT.SEARCH idx -@n:[0\t0] NOCONTENT",
];

interface Server {
  readonly process: KvProcess;
  readonly directory: string;
  readonly redisPort: number;
  readonly httpPort: number;
}

const nameOf = (record: number) => `record:${String(record).padStart(12, "0")}`;

function additionOf(record: number): string[] {
  const name = nameOf(record);
  return [
    `SET ${name} ${"v".repeat(200)}`,
    `HSET doc:${record} n ${record} text word${record}\tcommon`,
    `HSET hash ${name} ${record}`,
    `SADD set ${name}`,
    `ZADD zset ${record} ${name}`,
    `RPUSH list ${name}`,
    `XADD stream ${record}-0 name ${name}`,
  ];
}

/** What can have a TTL expires in half of the records. */
function removalOf(record: number): string[] {
  const name = nameOf(record);
  const expiring = [
    `PEXPIRE ${name} ${TTL_MS}`,
    `PEXPIRE doc:${record} ${TTL_MS}`,
    `HPEXPIRE hash ${TTL_MS} FIELDS 1 ${name}`,
  ];
  return [
    ...Math.random() < 0.5 ? expiring : [`DEL ${name} doc:${record}`, `HDEL hash ${name}`],
    `SREM set ${name}`,
    `ZREM zset ${name}`,
    `LREM list -1 ${name}`,
    `XACKDEL stream group IDS 1 ${record}-0`,
  ];
}

/** Runs commands whose words are separated by blanks. */
function send(server: Server, commands: readonly string[]): Promise<string[]> {
  return prepareWith(server, commands.map((text) => text.split(" ")));
}

function add(server: Server, records: readonly number[]): Promise<unknown> {
  return send(server, [...records.flatMap(additionOf), "XREADGROUP GROUP group reader STREAMS stream >"]);
}

async function start(parts: AsyncDisposableStack, directory: string): Promise<Server> {
  const redisPort = freePort();
  const httpPort = freePort();
  const ports = [
    "--port",
    `${redisPort}`,
    "--addr",
    `127.0.0.1:${freePort()}`,
    "--http",
    `127.0.0.1:${httpPort}`,
  ];
  const flags = [...ports, "--dir", directory, "--compact-bytes-min", COMPACT_BYTES_MIN];
  const process = parts.use(new KvProcess(["server", ...flags]));
  await process.ready("redis");
  const server = { process, directory, redisPort, httpPort };
  await send(server, SETUP);
  return server;
}

/** Ages a server for this long, or until `stop`, and then compares it with a fresh copy. */
export async function* age(minutes: number, stop: AbortSignal): AsyncGenerator<Finding> {
  await using parts = new AsyncDisposableStack();
  const { path } = parts.use(await TempDirectory.make());
  const aged = await start(parts, `${path}/aged`);
  let kept: number[] = [];
  let made = 0;
  for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs && !stop.aborted;) {
    const paced = pause(ROUND.ms);
    const records = Array.from({ length: ROUND.records }, () => ++made);
    await add(aged, records);
    const leaving = new Set([
      ...kept.filter(() => Math.random() < ROUND.olderLeavingShare),
      ...records.filter(() => Math.random() >= ROUND.stayingShare),
    ]);
    kept = [...kept, ...records].filter((record) => !leaving.has(record));
    await send(aged, shuffled([...leaving]).flatMap(removalOf));
    await paced;
  }
  const fresh = await start(parts, `${path}/fresh`);
  await add(fresh, kept);
  await eventually("only the surviving records are left", () => holds(aged, kept.length), 1000, 30_000);
  await pause(REST_MS);
  yield { what: "records made; left", measured: `${made}; ${kept.length}` };
  const sizes = [await sizesOf(aged), await sizesOf(fresh)] as const;
  for (const [what, mib] of Object.entries(sizes[0])) yield compared(what, mib, sizes[1][what]!, "MiB");
  for (const read of READS) {
    const [agedUs, freshUs] = await readingUs([aged, fresh], read);
    yield compared(`CPU time of ${read.split(" ")[0]}`, agedUs!, freshUs!, "us");
  }
}

function shuffled(records: readonly number[]): number[] {
  return records.map((record) => ({ record, place: Math.random() })).sort((a, b) => a.place - b.place)
    .map(({ record }) => record);
}

/** Whether the server has this many records. None of these commands deletes a key that has expired. */
async function holds(server: Server, records: number): Promise<boolean> {
  const counts = await send(server, [
    "HLEN hash",
    "SCARD set",
    "ZCARD zset",
    "LLEN list",
    "XLEN stream",
    "DBSIZE",
  ]);
  const expected = [...Array(COLLECTIONS).fill(records), 2 * records + COLLECTIONS];
  return counts.join() === expected.join();
}

/** Returns the server's memory and disk space, in MiB. The log is left out, since its size does not follow the data. */
async function sizesOf(server: Server): Promise<Record<string, number>> {
  const [info] = await send(server, ["INFO memory"]);
  const metrics = await (await fetch(`http://127.0.0.1:${server.httpPort}/metrics`)).text();
  return {
    "used_memory": Number(/^used_memory:(\d+)/m.exec(info!)![1]) / MIB,
    "search index": Number(/^kv_search_bytes\S* (\S+)$/m.exec(metrics)![1]) / MIB,
    "live heap": (await liveMemoryOf(server.process)).heapMiB,
    "data files": bytesBelow(`${server.directory}/kv-server/node/files`) / MIB,
  };
}

/** Returns the CPU time of one read at each server. They take turns, so that both meet the same machine. */
async function readingUs(servers: readonly Server[], read: string): Promise<number[]> {
  const leastUs = servers.map(() => Infinity);
  for (let turn = 0; turn < READING.turns; turn++) {
    for (const [i, server] of servers.entries()) {
      const [beforeUs] = usedUs([server.process]);
      await send(server, Array(READING.readsPerTurn).fill(read));
      const [afterUs] = usedUs([server.process]);
      leastUs[i] = Math.min(leastUs[i]!, (afterUs! - beforeUs!) / READING.readsPerTurn);
    }
  }
  return leastUs;
}

function compared(what: string, aged: number, fresh: number, unit: string): Finding {
  return {
    what: `${what}, aged; fresh`,
    measured: `${rounded(aged)}; ${rounded(fresh)} ${unit}`,
    goal: { text: `${RATIO_MAX} times at most`, isMet: aged <= RATIO_MAX * fresh },
  };
}
