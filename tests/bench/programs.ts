/**
 * Measures what programs do beyond get and put. Its parts:
 *
 *     keys          lists among a million keys, watch latency, and the cost of a thousand watches to writers
 *     collections   CPU time and log bytes per command, at 1,000 and at a million members
 *
 *     deno task bench:programs [--only keys,collections] [--keys 1000000] [--members 1000000] [--seconds 5]
 */

import { parseArgs } from "@std/cli";
import { messageOf } from "../../core/platform/errors.ts";
import { measureCollections } from "./programs/collections.ts";
import { measureKeys } from "./programs/keys.ts";
import { countFlag, hardware, listFlag } from "./report.ts";

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, { string: ["only", "keys", "members", "seconds"] });
  const [keys, members] = [
    countFlag("keys", flags.keys, 1_000_000),
    countFlag("members", flags.members, 1_000_000),
  ];
  const seconds = countFlag("seconds", flags.seconds, 5);
  const parts = new Map([
    ["keys", () => measureKeys(keys, seconds)],
    ["collections", () => measureCollections(members, seconds)],
  ]);
  for (const name of listFlag("only", flags.only, [...parts.keys()])) {
    await parts.get(name)!();
    console.log();
  }
  console.log(`All on one machine: ${hardware()}.`);
}

await main().then(() => Deno.exit(0), (error) => {
  console.error(messageOf(error));
  Deno.exit(1);
});
