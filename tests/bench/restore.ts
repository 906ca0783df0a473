/**
 * Restores a generated archive into a new standalone server, and prints the time and memory that this takes.
 */

import { assertEquals } from "@std/assert";
import { integer, subset, toggle } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { memoryOf } from "./cluster.ts";
import { hardware, markdownTable, rounded } from "./report.ts";
import { keyOf } from "./workload.ts";
import { KvProcess, pause, TempDirectory } from "../e2e/harness/process.ts";
import { ownHost, ServerMachine } from "../e2e/harness/servers.ts";
import { Written } from "../unit/archive/written.ts";
import { MemoryKeyspace } from "../unit/keyspace/memory.ts";
import { quietly } from "../../core/platform/errors.ts";
import type { Cut } from "../../core/archive/format/log.ts";
import { openStore } from "../../core/archive/open.ts";
import type { SavedRow } from "../../core/client/api.ts";

const OBJECT_KEYS = 8000;
const VALUE_BYTES = 100;
const DAY_MS = 86_400_000;
/** Linux counts the CPU time of a process in hundredths of a second. */
const TICKS_PER_SECOND = 100;

const randomText = (bytes: number) => crypto.getRandomValues(new Uint8Array(bytes / 2)).toHex();
const encoder = new TextEncoder();
const smallHash = (() => {
  const keyspace = new MemoryKeyspace();
  keyspace.call("HSET", "hash", ...[..."abcde"].flatMap((field) => [field, randomText(VALUE_BYTES / 5)]));
  return keyspace.keys.values().next().value!.value;
})();

const SHAPES: Record<string, () => Pick<SavedRow, "value" | "type" | "expiresMs">> = {
  strings: () => ({ value: encoder.encode(randomText(VALUE_BYTES)), type: undefined, expiresMs: undefined }),
  expiring: () => ({ ...SHAPES["strings"]!(), expiresMs: Date.now() + DAY_MS }),
  hashes: () => ({ value: smallHash, type: "hash", expiresMs: undefined }),
};

const args = setUp({
  keys: integer("keys", 1_000_000),
  shapes: subset("kinds of keys", Object.keys(SHAPES)),
  msn: integer("slots", 1),
  "restore-from": toggle("the server loads the archive itself, instead of kv restore"),
});
const { keys } = args;
const serverFlags = ["--bind", ownHost(1), "--addr", "127.0.0.1:", "--msn", `${args.msn}`];

const rows: string[][] = [];
for (const shape of args.shapes) rows.push(await measure(shape));
const head = [
  "keys",
  "seconds",
  "server's CPU s",
  "server's peak MiB",
  "command's CPU s",
  "command's peak MiB",
];
console.log(markdownTable(head, rows));
console.log(`${keys} keys of ${VALUE_BYTES} bytes; ${hardware()}`);

/** One full round, with the keys in no order, as a server lists them. */
async function writeArchive(directory: string, shape: string): Promise<void> {
  const written = new Written(openStore(directory));
  const places = [{ lsn: 1, term: "term", aheadMs: 0 }];
  const counts = { keys, writes: 0, deletes: 0, nextVersion: 2 };
  const cut: Cut = { atMs: Date.now(), places, ...counts, keepMs: DAY_MS, isFull: true, users: [] };
  const objects = Math.ceil(keys / OBJECT_KEYS);
  for (let object = 0; object < objects; object++) {
    await written.append({ isFirst: object === 0, cut: object === objects - 1 ? cut : undefined }, (sink) => {
      for (let i = object; i < keys; i += objects) {
        sink.put(0, { space: 0, key: keyOf(i), version: 1, ...SHAPES[shape]!() });
      }
    });
  }
}

async function measure(shape: string): Promise<string[]> {
  await using archive = await TempDirectory.make();
  await using data = await TempDirectory.make();
  await writeArchive(archive.path, shape);
  const source = args["restore-from"] ? ["--restore-from", archive.path] : [];
  let startMs = performance.now();
  await using server = new ServerMachine([...serverFlags, "--dir", data.path, ...source]);
  while (!server.process.hasEnded && !server.process.err.includes("Ready to accept")) await pause(100);
  let ofCommand = ["", ""];
  if (source.length === 0) {
    const [, address] = await server.process.errorLine(/KV_ADDR=([^;\s]+)/);
    startMs = performance.now();
    await using command = new KvProcess(["restore", archive.path, "--addr", address!]);
    for (; !command.hasEnded; await pause(100)) ofCommand = quietly(() => costOf(command.pid)) ?? ofCommand;
    assertEquals(await command.ended(), 0, command.err);
  }
  const row = [
    shape,
    rounded((performance.now() - startMs) / 1000),
    ...costOf(server.process.pid),
    ...ofCommand,
  ];
  assertEquals((await server.ask("dbsize")).replace(/\D/g, ""), `${keys}`);
  return row;
}

/** Its CPU time so far, and its peak memory. */
function costOf(pid: number): string[] {
  const fields = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ")[1]!.split(" ");
  const seconds = (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  return [seconds, memoryOf(pid).mostMiB].map(rounded);
}
