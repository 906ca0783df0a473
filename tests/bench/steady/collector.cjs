// Runs before each server of the soak. At SIGUSR2 it collects all garbage, and prints the bytes of the objects and
// array buffers that are left.

const { getHeapStatistics } = require("node:v8");

Deno.addSignalListener("SIGUSR2", () => {
  globalThis.gc({ type: "major" });
  // V8 frees array buffers in the background, and the next collection waits for that.
  globalThis.gc({ type: "minor" });
  const statistics = getHeapStatistics();
  console.log(`live ${statistics.used_heap_size + statistics.external_memory}`);
});
