/** `kv ttl` and `kv expire`: read and change the TTL of a key. */

import {
  clientFlags,
  type Command,
  ExitCode,
  outputFlag,
  printResult,
  UsageError,
} from "./framework/command.ts";
import { bytesOf } from "./framework/io.ts";
import { NOT_FOUND } from "./get.ts";
import { ifVersionFlag, report, writeOptions } from "./keys.ts";
import { connectToDatabase, databaseFlag, databaseOf } from "./keyspace/stored.ts";
import { parseDuration } from "../core/platform/quantities.ts";
import { excerpt, jsonField } from "../core/platform/text.ts";

/** The word for no TTL, which `kv ttl` prints and `kv expire` takes. */
const NEVER = "never";

export const ttlCommand: Command = {
  summary: "print the time until a key expires",
  usage: "ttl KEY [flags]",
  description:
    `Prints the remaining TTL of a key of any type, as in 59874ms, or "${NEVER}" if the key does not expire.
For a missing key it prints "not found" on standard error, and the exit code is 1.`,
  examples: ["kv ttl session:7", "kv ttl session:7 --output json"],
  arity: [1, 1],
  isShortLived: true,
  flags: [...clientFlags, outputFlag, databaseFlag],
  async run(context) {
    const { args, flags, io } = context;
    const key = bytesOf(args[0]!);
    const db = databaseOf(flags) ?? 0;
    const client = await context.connect();
    const info = await client.databases.describe(db, key);
    const document = { ...jsonField("key", key), found: info !== undefined, ttlMs: info?.ttlMs };
    if (info !== undefined) {
      printResult(context, document, `${info.ttlMs === undefined ? NEVER : `${info.ttlMs}ms`}\n`);
      return ExitCode.done;
    }
    if (flags.text("output") === "json" || io.isLineByLine) printResult(context, document, `${NOT_FOUND}\n`);
    else io.err(NOT_FOUND);
    return ExitCode.notFound;
  },
};

export const expireCommand: Command = {
  summary: "set or remove the TTL of a key",
  usage: `expire KEY DURATION|${NEVER} [flags]`,
  description:
    `Lets a key of any type expire after the duration, or never, and prints "updated". The value stays, and
gets a new version. If the key is missing or the condition of --if-version fails, the exit code is 1.`,
  examples: ["kv expire session:7 30m", `kv expire session:7 ${NEVER}`],
  arity: [2, 2],
  isShortLived: true,
  flags: [...clientFlags, outputFlag, databaseFlag, ifVersionFlag],
  async run(context) {
    const [key, typed] = context.args as [string, string];
    const ttlMs = ttlOf(typed);
    const options = writeOptions(context.flags);
    const client = await connectToDatabase(context);
    return report(context, key, await client.expire(bytesOf(key), ttlMs, options));
  },
};

function ttlOf(typed: string): number | undefined {
  if (typed === NEVER) return undefined;
  const ttlMs = parseDuration(typed);
  if (ttlMs !== undefined && ttlMs > 0) return ttlMs;
  throw new UsageError(
    `"${excerpt(typed)}" is not a TTL: give a duration above 0, as in 30s or 1h30m, or ${NEVER}`,
  );
}
