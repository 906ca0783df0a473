/** Writes to three new machines on loopback, with an archive in a directory or without one. */

import { assertEquals } from "@std/assert";
import { usedUs } from "./cpu_time.ts";
import { loopbackPlaces, Peers } from "../e2e/harness/peers.ts";
import { pause, TempDirectory } from "../e2e/harness/process.ts";
import { Connection, range } from "../releases/connection.ts";

const CONNECTIONS = 50;
const KEYS = 100_000;
const VALUE_BYTES = 100;
const WARM_UP_MS = 6000;
const SAMPLE_EVERY_MS = 200;

interface Options {
  readonly msn: number;
  readonly seconds: number;
  readonly hasArchive: boolean;
}

interface Result {
  readonly perSecond: number;
  /** For each write, of the three servers without their ZooKeepers. */
  readonly cpuUs: number;
  /** Samples of the age of the last stored moment. */
  readonly agesMs: readonly number[];
}

export async function writeToPeers({ msn, seconds, hasArchive }: Options): Promise<Result> {
  await using stack = new AsyncDisposableStack();
  const { path: directory } = stack.use(await TempDirectory.make());
  const flags = hasArchive ? ["--archive", stack.use(await TempDirectory.make()).path] : [];
  const peers = stack.use(await Peers.prepare(loopbackPlaces(), { directory, msn, flags }));
  const address = await peers.owners(await peers.start())[0]!.process.ready("redis");
  if (hasArchive) assertEquals((await peers.kv("archive", "mark", "begun")).code, 0);
  const connect = async () => {
    const connection = stack.use(new Connection(address));
    await connection.send("AUTH", peers.password);
    return connection;
  };
  const writers = await Promise.all(range(CONNECTIONS).map(connect));
  const observer = await connect();
  const cpuUs = () => usedUs(peers.machines.map(({ process }) => process)).reduce((sum, us) => sum + us);
  await writeUntil(writers, performance.now() + WARM_UP_MS);
  const beforeUs = cpuUs();
  const endMs = performance.now() + 1000 * seconds;
  // Both kinds of run ask for the age, so that the asking costs them the same.
  const [writes, agesMs] = await Promise.all([writeUntil(writers, endMs), agesUntil(observer, endMs)]);
  return { perSecond: writes / seconds, cpuUs: (cpuUs() - beforeUs) / writes, agesMs };
}

/** The values are random, since equal ones would cost nothing to compress. Resolves with the number of writes. */
async function writeUntil(writers: readonly Connection[], endMs: number): Promise<number> {
  let writes = 0;
  await Promise.all(writers.map(async (writer) => {
    while (performance.now() < endMs) {
      const value = crypto.getRandomValues(new Uint8Array(VALUE_BYTES / 2)).toHex();
      assertEquals(await writer.send("SET", `key-${writes++ % KEYS}`, value), "OK");
    }
  }));
  return writes;
}

async function agesUntil(observer: Connection, endMs: number): Promise<number[]> {
  const agesMs: number[] = [];
  for (; performance.now() < endMs; await pause(SAMPLE_EVERY_MS)) {
    const info = await observer.send("INFO", "persistence");
    // An archiver that does not answer in time shows as cut 0.
    const age = /kv_archive_last_cut:[1-9]\d*\s+kv_archive_age_ms:(\d+)/.exec(String(info));
    if (age !== null) agesMs.push(Number(age[1]));
  }
  return agesMs;
}
