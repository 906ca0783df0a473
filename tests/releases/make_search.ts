/**
 * Records what the front end and the nodes of a release say to each other about an index, on that release's simulated
 * cluster. `tests/unit/search/wire_test.ts` replays it.
 *
 *     scripts/deno run -A tests/releases/make_search.ts CHECKOUT tests/releases/VERSION-search.jsonl
 */

import { resolve } from "node:path";
import { joined, readBinary } from "../../core/platform/bytes.ts";
import { type Exchange, QUERIES, SETUP, SLOTS } from "./search_data.ts";

const [checkout, file] = Deno.args as [string, string];
const { world } = await import(resolve(checkout, "tests/unit/router/world.ts"));
const { Searches } = await import(resolve(checkout, "core/router/search.ts"));

const { client, run, connect, ports } = await world({ msn: SLOTS });
await run(connect().send("", { calls: SETUP, multi: true }));
let rounds: Exchange["rounds"] = [];
const databases = {
  indexes: (key: string) => client.databases.indexes(key),
  async search(question: string) {
    const pieces = await client.databases.search(question);
    rounds.push({ question, answers: new TextDecoder().decode(joined(pieces)) });
    return pieces;
  },
};
const searches = new Searches({ databases, ring: () => client.ring() }, ports, { timeoutMs: 20_000 });
const lines: string[] = [];
for (const [kind, ...args] of QUERIES) {
  rounds = [];
  const reply = readBinary(joined(await run(searches.run(kind, "idx", args, 2))));
  lines.push(`${JSON.stringify({ kind, args, rounds, reply } satisfies Exchange)}\n`);
}
await Deno.writeTextFile(file, lines.join(""));
