/** `bench stores --capacity`: memory, disk, the time of a restart, and latency during compaction, for data of several sizes. */

import { setTimeout as sleep } from "node:timers/promises";
import { percentile } from "../failover/figures.ts";
import { markdownTable, rounded } from "../report.ts";
import { any, text, times } from "./data.ts";
import { StandaloneServer, type Store } from "./standalone_server.ts";
import { Pipeline } from "./pipeline.ts";

interface Size {
  readonly name: string;
  readonly keys: number;
  readonly valueBytes: number;
}

const SIZES: readonly Size[] = [
  { name: "300,000 of 100 B", keys: 300_000, valueBytes: 100 },
  { name: "3 million of 100 B", keys: 3_000_000, valueBytes: 100 },
  { name: "300,000 of 2 kB", keys: 300_000, valueBytes: 2000 },
];

const KEYS_PER_MSET = 250;
/** The writes whose latency is measured. */
const TIMED = { perSecond: 2000, seconds: 5, clients: 20 };
/** Each data file holds a share of the garbage, so with this much beyond the threshold, many of them are compacted in a row. */
const DELETED_SHARE = 0.1;

const keyOf = (n: number) => `key-${String(n).padStart(12, "0")}`;

/** Writes the keys in order, round and round, until `isDone`, which gets the number written. */
async function write(
  client: Pipeline,
  { keys, valueBytes }: Size,
  isDone: (written: number) => boolean,
): Promise<void> {
  for (let written = 0; !isDone(written); written += KEYS_PER_MSET) {
    await client.call(
      `MSET ${times(KEYS_PER_MSET, (i) => `${keyOf((written + i) % keys)} ${text(valueBytes)}`)}`,
    );
  }
}

/** kv compacts when it has enough garbage, and then begins a new generation of a data file. */
async function beginCompaction(server: StandaloneServer, size: Size): Promise<void> {
  using client = new Pipeline(server.port);
  if (!server.store.isKv) return await client.call("BGREWRITEAOF");
  const dataFiles = () => server.files.filter((path) => path.includes("/files/")).sort().join();
  const before = dataFiles();
  await write(client, size, (written) => written % (20 * KEYS_PER_MSET) === 0 && dataFiles() !== before);
  for (let from = 0; from < DELETED_SHARE * size.keys; from += KEYS_PER_MSET) {
    await client.call(`DEL ${times(KEYS_PER_MSET, (i) => keyOf(from + i))}`);
  }
}

/** In ms. Each counts from when its write was due, so a stall counts for all writes that it delays. */
async function latencies({ port }: StandaloneServer, { keys, valueBytes }: Size): Promise<number[]> {
  using stack = new DisposableStack();
  const clients = Array.from({ length: TIMED.clients }, () => stack.use(new Pipeline(port)));
  await Promise.all(clients.map((each) => each.call("PING")));
  const startMs = performance.now();
  const writes: Promise<number>[] = [];
  for (let n = 0; n < TIMED.perSecond * TIMED.seconds; n++) {
    const dueMs = startMs + 1000 * n / TIMED.perSecond;
    while (performance.now() < dueMs) await sleep(1);
    const written = clients[n % clients.length]!.call(`SET ${keyOf(any(keys))} ${text(valueBytes)}`);
    writes.push(written.then(() => performance.now() - dueMs));
    // A failure is reported below.
    writes.at(-1)!.catch(() => {});
  }
  return await Promise.all(writes);
}

async function measure(server: StandaloneServer, size: Size): Promise<number[]> {
  await server.start();
  using client = new Pipeline(server.port);
  await write(client, size, (written) => written >= size.keys);
  const { residentBytes, diskBytes } = server;
  const restartSeconds = await server.start();
  // The first of these warms kv up.
  await latencies(server, size);
  const quiet = await latencies(server, size);
  await beginCompaction(server, size);
  const busy = await latencies(server, size);
  return [
    residentBytes / 2 ** 20,
    diskBytes / 2 ** 20,
    restartSeconds,
    percentile(quiet, 99),
    percentile(busy, 99),
    Math.max(...busy),
  ];
}

/** Returns the table of the sizes whose names match. `parts` ends the servers. */
export async function capacity(
  parts: AsyncDisposableStack,
  stores: readonly Store[],
  names: RegExp,
): Promise<string> {
  const sizes = SIZES.filter(({ name }) => names.test(name));
  if (sizes.length === 0) {
    throw new Error(`no size matches ${names}; there are ${SIZES.map(({ name }) => name).join("; ")}`);
  }
  const rows: string[][] = [];
  for (const size of sizes) {
    for (const store of stores) {
      console.error(`${size.name}: ${store.title}`);
      await using own = parts.use(new AsyncDisposableStack());
      const figures = await measure(own.use(new StandaloneServer(store)), size);
      rows.push([size.name, store.title, ...figures.map(rounded)]);
    }
  }
  const head = [
    "keys",
    "store",
    "memory, MiB",
    "disk, MiB",
    "restart, s",
    "p99, ms",
    "compacting: p99",
    "compacting: max",
  ];
  return markdownTable(head, rows, 2);
}
