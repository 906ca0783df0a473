/** Reading all keys of a simulated cluster, as an export and a comparison do. */

import { assert, assertEquals } from "@std/assert";
import { world } from "./world.ts";
import type { Entry } from "../../../core/bulk/entry.ts";
import { entriesIn, entryGroupsIn } from "../../../core/bulk/live_entries.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { SimDisk } from "../../sim/world/disk.ts";

function linesOf({ key, value, part, expiresMs }: Entry): string[] {
  const contents = part?.items.map((item) => `${item.words} ${item.expiresMs !== undefined}`) ??
    [readBinary(value)];
  return contents.map((content) => `${readBinary(key)} ${content} ${expiresMs !== undefined}`);
}

for (const msn of [1, 13]) {
  Deno.test(`a small collection comes with the listing, as commands would read it: ${msn} slots`, async () => {
    const { call, client, ports: { clock, random }, run } = await world({ msn });
    const members = Array.from({ length: 300 }, (_, i) => `${i}`.padEnd(60, "m")).join(" ");
    await call("set a 1; hset h f 1 g 2; expire h 900; rpush l x y; sadd s 1 x; zadd z 1.5 m; xadd x 1 f v");
    await call(`hset t f 1 g 2; hexpire t 900 fields 1 f; sadd large ${members}`);
    const surroundings = { clock, openScratch: () => new SimDisk(clock, random).open("temporary", "new") };
    const scope = { prefix: new Uint8Array(), db: undefined };
    const groups = await run(Array.fromAsync(entryGroupsIn(client, surroundings, scope)));
    const ordered = (await run(Array.fromAsync(entriesIn(client, surroundings, scope)))).flatMap(linesOf);
    assertEquals(groups[0]!.map(({ key }) => readBinary(key)), [..."ahlsz"]);
    assertEquals(groups.flat().flatMap(linesOf).sort(), ordered.sort());
    assert(ordered.includes("t f,1 true false") && ordered.includes("h g,2 false true"));
  });
}
