/** An exact and an approximate index of one set of vectors, in a server or in this process. */

import { cpuUsage } from "node:process";
import { readBinary } from "../../../core/platform/bytes.ts";
import { hash, Slots } from "../../unit/search/slots.ts";
import { Subject } from "../search/subject.ts";
import type { VectorSet } from "./set.ts";

export const ALGORITHMS = ["FLAT", "HNSW"] as const;
export type Algorithm = typeof ALGORITHMS[number];

const BATCH = 500;

/** Two built indexes. That of FLAT is exact, and that of HNSW approximate. */
export interface Pair {
  readonly buildMs: Readonly<Record<Algorithm, number>>;
  /** The CPU time of the process that has the indexes, over all its threads. */
  usedMs(): number;
  bytesOf(algorithm: Algorithm): Promise<number> | number;
  keysOf(algorithm: Algorithm, args: readonly string[]): Promise<string[]> | string[];
  /** Replaces the vector of every second key. */
  replaceHalf(): Promise<unknown> | void;
}

function schemaOf(algorithm: Algorithm, { dimensions }: VectorSet, metric: string): string {
  return `SCHEMA v VECTOR ${algorithm} 6 TYPE FLOAT32 DIM ${dimensions} DISTANCE_METRIC ${metric}`;
}

export async function pairInServer(
  parts: AsyncDisposableStack,
  set: VectorSet,
  metric: string,
): Promise<Pair> {
  const kv = await Subject.start(
    parts,
    "--search-approximate",
    "yes",
    "--memory-bytes-max",
    `${8 * 2 ** 30}`,
  );
  await kv.repeat(set.size, BATCH, (i) => ["HSET", `v:${i}`, "v", set.vector(i)]);
  // The first build also pays for the compiler, and for cold caches.
  await kv.build("first", schemaOf("HNSW", set, metric), set.size);
  await kv.costOf("FT.DROPINDEX first");
  const buildMs = { FLAT: 0, HNSW: 0 };
  for (const algorithm of ALGORITHMS) {
    await kv.settle();
    buildMs[algorithm] = (await kv.build(algorithm, schemaOf(algorithm, set, metric), set.size)).cpuMs;
  }
  return {
    buildMs,
    usedMs: () => kv.usedUs / 1000,
    bytesOf: (algorithm) => kv.bytesOf(algorithm),
    keysOf: (algorithm, args) => kv.keysOf(algorithm, args),
    async replaceHalf() {
      await kv.repeat(set.size >>> 1, BATCH, (i) => ["HSET", `v:${2 * i}`, "v", set.replacement(2 * i)]);
      await kv.settle();
    },
  };
}

/** Builds the indexes with the engine alone, which leaves out the storage and the network. */
export function pairInProcess(set: VectorSet, metric: string): Pair {
  const slotsOf = (algorithm: Algorithm) => new Slots(schemaOf(algorithm, set, metric), 1, true);
  const indexes = { FLAT: slotsOf("FLAT"), HNSW: slotsOf("HNSW") };
  const usedMs = () => {
    const { user, system } = cpuUsage();
    return (user + system) / 1000;
  };
  /** The indexes take turns, so that a change in the machine's load affects both. */
  const putEvery = (step: number, vectorOf: (i: number) => Uint8Array) => {
    const spentMs = { FLAT: 0, HNSW: 0 };
    for (let start = 0; start < set.size; start += step * BATCH) {
      const length = Math.min(BATCH, Math.ceil((set.size - start) / step));
      const documents = Array.from({ length }, (_, i) => hash({ v: readBinary(vectorOf(start + step * i)) }));
      for (const algorithm of ALGORITHMS) {
        const beforeMs = usedMs();
        documents.forEach((document, i) => indexes[algorithm].put(`v:${start + step * i}`, document));
        indexes[algorithm].documents.clear();
        spentMs[algorithm] += usedMs() - beforeMs;
      }
    }
    return spentMs;
  };
  return {
    buildMs: putEvery(1, (i) => set.vector(i)),
    usedMs,
    bytesOf: (algorithm) => indexes[algorithm].indexes[0]!.bytes,
    keysOf: (algorithm, args) => indexes[algorithm].run("search", ...args).slice(1) as string[],
    replaceHalf: () => void putEvery(2, (i) => set.replacement(i)),
  };
}
