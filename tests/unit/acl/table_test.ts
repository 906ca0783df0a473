/** The categories of all commands, and the rights that they need to their keys, against a real Redis. */

import { assertEquals } from "@std/assert";
import { startReferenceRedis } from "../../differential/redis.ts";
import { samples, withPrefixes } from "../../differential/samples.ts";
import { needs } from "../../runner/tools.ts";
import { categoriesOf } from "../../../core/acl/categories.ts";
import { Permissions } from "../../../core/acl/permissions.ts";
import { userWith } from "../../../core/acl/rules.ts";

const RULES = ["+@all", "%R~r:*", "%W~w:*", "~b:*"];
const PREFIXES = ["r:", "w:", "b:", "none:"];

Deno.test("every command has Redis' categories, and needs the same rights", needs("redis-8"), async () => {
  await using stack = new AsyncDisposableStack();
  const redis = await startReferenceRedis(stack);
  const rights = new Permissions(userWith("u", RULES));
  const differences = new Map<string, string>();
  await redis.send([["acl", "setuser", "u", ...RULES]]);
  for (const sample of samples(20)) {
    const { title, command } = sample;
    const calls = PREFIXES.flatMap((first) => PREFIXES.map((others) => withPrefixes(sample, first, others)));
    const [info, ...verdicts] = await redis.send([
      ["command", "info", title],
      ...calls.map((args) => ["acl", "dryrun", "u", ...args]),
    ]);
    const theirs = info!.items![0]!.items?.[6]?.items?.map(({ text }) => text!.slice(1)).join();
    if (theirs === undefined) continue;
    if (categoriesOf(command, title.split("|")[1]).join() !== theirs) differences.set(title, theirs);
    for (const [i, args] of command.group === "refused" ? [] : calls.entries()) {
      const { text } = verdicts[i]!;
      const isAllowed = rights.denial(command, args) === undefined;
      // Redis lets a user who may only write compare a value.
      const compares = !isAllowed && args.some((word) => /^ifd?(eq|ne)$/i.test(word));
      if (isAllowed !== (text === "OK") && !compares) differences.set(title, `${args.join(" ")}: ${text}`);
    }
  }
  assertEquals([...differences], []);
});
