/** The shell and the sequential bench over two data nodes print this, word for word but for the addresses. */

import { assertEquals, assertMatch } from "@std/assert";
import { Cluster } from "./harness/cluster.ts";
import { inSync } from "./harness/health.ts";
import { openObserver } from "./harness/load.ts";
import { eventually, runKv, type RunResult, shellAtTerminal, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const SHELL_IN = `get a
put a 1
del a
get a
del a
put b 2
put c 3
put e 4
dump
`;

const SHELL_OUT = `not found
created
deleted
not found
not found
created
created
created
-------Data server ADDRESS with label 0-------
    key: c value: 3 label: 34
    key: e value: 4 label: 2

-------Data server ADDRESS with label 68-------
    key: b value: 2 label: 85

`;

const TERMINAL_OUT = `This is a distributed key value system.
Supported operations include get, put, del, dump(only for debugging).
kv@ds$ put a 1
created
kv@ds$ del a
deleted
kv@ds$ get a
not found
kv@ds$ get e
4
kv@ds$ 
`;

const SEQUENTIAL_OUT = `get key: bench:os, err: <nil>, val: 100
del key: bench:ds err: <nil>
put key: bench:os val: 100 err: <nil>
put key: bench:ds val: 98 err: <nil>
put key: bench:ca val: 97 err: <nil>
put key: bench:st val: 96 err: <nil>
del key: bench:st err: <nil>
get key: bench:os, err: <nil>, val: 100
get key: bench:ds, err: <nil>, val: 98
get key: bench:ca, err: <nil>, val: 97
get key: bench:st, err: not found, val: 
DUMPING ALL!!!
-------Data server ADDRESS with label 0-------
    key: bench:os value: 100 label: 5
    key: bench:ds value: 98 label: 119

-------Data server ADDRESS with label 68-------
    key: bench:ca value: 97 label: 76

`;

/** The outcome of the one writer is fixed; when the readers see which value is not. */
const CONCURRENT_LINE =
  /^(put key: bench:os val: (100|99|98|97) err: <nil>|[123] get key: bench:os, err: <nil>, val: (100|99|98|97))$/;

function withoutAddresses(text: string): string {
  return text.replaceAll(/127\.0\.0\.1:\d+/g, "ADDRESS");
}

Deno.test("transcripts of shell and bench over two data nodes", needs("zookeeper", "script"), async (t) => {
  await using directory = await TempDirectory.make();
  await using ensemble = await Ensemble.start(directory.path, 1);
  await using cluster = await Cluster.start({ zk: ensemble.addresses, directory: directory.path, data: 2 });
  const addr = cluster.masterAddresses.join(",");
  using observer = openObserver(cluster.masterAddresses);
  /** Repeats a run during which a slot has moved, as it does when a node stalls. A dump shows the owners. */
  const withSteadyOwners = (run: () => Promise<RunResult>) =>
    eventually("no slot moves during a run", async () => {
      const before = await inSync(observer, cluster.nodes, 2);
      const result = await run();
      const after = await observer.client.admin.latestRing();
      return after.slots.every(({ epoch }, slot) => epoch === before.slots[slot]!.epoch) ? result : undefined;
    });

  await t.step("shell", async () => {
    const { code, out, err } = await withSteadyOwners(async () => {
      await observer.client.deleteAll("");
      return await runKv(["shell", "--addr", addr], { stdin: SHELL_IN });
    });
    assertEquals(withoutAddresses(out), SHELL_OUT, err);
    assertEquals(code, 0, err);
  });
  await t.step("shell at a terminal, with the history of the run before", async () => {
    const prompt = "kv@ds$ ";
    const first = await shellAtTerminal(addr, directory.path, [
      { after: prompt, type: "put a 1\n" },
      { after: prompt, type: "del a\n" },
      { after: prompt, type: "get a\n" },
      { after: prompt, type: "get e\n" },
      { after: prompt, type: "\x04" },
    ]);
    assertEquals(first, TERMINAL_OUT);
    const second = await shellAtTerminal(addr, directory.path, [
      { after: prompt, type: "\x1b[A\n" },
      { after: "4\r\n", type: "" },
      { after: prompt, type: "exit\n" },
    ]);
    assertMatch(second, /kv@ds\$ get e\n4\nkv@ds\$ exit\n/);
  });
  await t.step("bench sequential, the second run of it", async () => {
    assertEquals((await runKv(["bench", "sequential", "--addr", addr])).code, 0);
    const { code, out, err } = await withSteadyOwners(() => runKv(["bench", "sequential", "--addr", addr]));
    assertEquals(withoutAddresses(out), SEQUENTIAL_OUT, err);
    assertEquals(code, 0, err);
  });
  await t.step("bench concurrent", async () => {
    const { code, out, err } = await withSteadyOwners(() => runKv(["bench", "concurrent", "--addr", addr]));
    assertEquals(code, 0, err);
    const [operations, dump] = out.split("DUMPING ALL!!!\n") as [string, string];
    const lines = operations.trimEnd().split("\n");
    assertEquals(lines.filter((line) => !CONCURRENT_LINE.test(line)), []);
    assertEquals(lines.length, 18);
    for (const reader of ["1", "2", "3"]) {
      const seen = lines.filter((line) => line.startsWith(reader)).map((line) =>
        Number(line.split("val: ")[1])
      );
      assertEquals(seen, seen.toSorted((a, b) => b - a), `reader ${reader} went back in time`);
    }
    const changed = SEQUENTIAL_OUT.split("DUMPING ALL!!!\n")[1]!.replace(
      "key: bench:os value: 100",
      "key: bench:os value: 97",
    );
    assertEquals(withoutAddresses(dump), changed);
  });
});
