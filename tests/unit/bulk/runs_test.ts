/** The external merge sort that backups, exports and comparisons share. */

import { assertEquals } from "@std/assert";
import { fuzz } from "../fuzz.ts";
import { RecordSorter } from "../../../core/bulk/runs.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { openNameless } from "../../../core/platform/disk.ts";

Deno.test("runs: records come back sorted, with the last content of each name", () =>
  fuzz(30, (random) => {
    using file = new ScratchFile(openNameless);
    const sorter = new RecordSorter(file, random.pick([2000, 1 << 20]));
    const expected = new Map<string, string>();
    const stems = ["", "\xff\xff\xff\xff", "s".repeat(random.below(300))];
    for (let left = random.below(1000); left > 0; left--) {
      const tail = Array.from({ length: random.below(10) }, () => random.pick(["\0", "\x01", "\xff"]));
      const name = (left === 1 ? "n".repeat(70_000) : random.pick(stems)) + tail.join("");
      const rest = "r".repeat(random.below(random.chance(0.004) ? 400_000 : 3));
      sorter.add(name, `${left}`, bytesFromBinary(rest));
      expected.set(name, left + rest);
    }
    assertEquals(
      sorter.entries().map(([name, content]) => [name, readBinary(content)]).toArray(),
      [...expected.keys()].sort().map((name) => [name, expected.get(name)]),
    );
  }));
