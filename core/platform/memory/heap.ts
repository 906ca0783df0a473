/** The JavaScript heap of the calling thread: its size, and its garbage collector. */

/** The JavaScript heap of one thread. */
export interface Heap {
  /** The memory of all objects and array buffers, with the garbage among them. A call takes a microsecond. */
  usedBytes(): number;
  /** Collects garbage. The young generation takes about a millisecond, and the whole heap ten or more. */
  collect(generation: "young" | "all"): void;
  /** Collects all garbage, and gives the free pages back to the system. That takes several full collections. */
  shrink(): void;
}

/** V8's garbage collector, which the flag `--expose-gc` in scripts/permissions.sh exposes. */
const { gc } = globalThis as { gc?: (options: { type: "minor" | "major"; flavor?: "last-resort" }) => void };

/**
 * V8's heap. The size of its young generation is fixed before kv has read its settings. But only the part that is
 * ever filled takes memory, so each measurement collects it once it holds `youngBytesMax`.
 */
export function systemHeap(youngBytesMax: number): Heap {
  const v8 = globalThis.process.getBuiltinModule("node:v8");
  /** The size of all objects after the last collection, as far as the measurements have shown it. */
  let survivingBytes = Infinity;
  const collect: Heap["collect"] = (generation) => {
    if (generation === "all") gc?.({ type: "major" });
    // V8 frees array buffers in the background, and the next collection waits for that.
    gc?.({ type: "minor" });
    survivingBytes = v8.getHeapStatistics().used_heap_size;
  };
  const usedBytes = () => {
    let statistics = v8.getHeapStatistics();
    survivingBytes = Math.min(survivingBytes, statistics.used_heap_size);
    if (statistics.used_heap_size - survivingBytes > youngBytesMax) {
      collect("young");
      statistics = v8.getHeapStatistics();
    }
    return statistics.used_heap_size + statistics.external_memory;
  };
  const shrink = () => {
    gc?.({ type: "major", flavor: "last-resort" });
    collect("young");
  };
  return { usedBytes, collect, shrink };
}
