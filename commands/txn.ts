/** `kv txn`: conditions, reads and writes over any keys, as one transaction. */

import {
  clientFlags,
  type Command,
  type Context,
  ExitCode,
  outputFlag,
  printOutcome,
  printResult,
  UsageError,
} from "./framework/command.ts";
import { bytesOf, oneLine, readValue } from "./framework/io.ts";
import { foundDocument } from "./get.ts";
import { connectToDatabase, databaseFlag } from "./keyspace/stored.ts";
import type { Transaction, Versioned } from "../core/client/api.ts";
import { readBinary } from "../core/platform/bytes.ts";
import { parseDuration } from "../core/platform/quantities.ts";
import { excerpt, jsonField } from "../core/platform/text.ts";

/** The words that follow the name of each step. */
const STEPS: ReadonlyMap<string, readonly string[]> = new Map([
  ["if-absent", ["KEY"]],
  ["if-version", ["KEY", "N"]],
  ["if-value", ["KEY", "VALUE"]],
  ["get", ["KEY"]],
  ["put", ["KEY", "VALUE"]],
  ["ttl", ["DURATION"]],
  ["del", ["KEY"]],
]);

interface Condition {
  readonly key: string;
  holds(found: Versioned | undefined): boolean;
}

interface Write {
  readonly key: string;
  /** The value to put, or undefined for a delete. */
  readonly value: Uint8Array | undefined;
  readonly options: { ttlMs?: number };
}

interface Plan {
  readonly conditions: Condition[];
  readonly gets: string[];
  readonly writes: Write[];
}

interface Result {
  /** The conditions that do not hold, with their keys' versions. */
  readonly failed: readonly { readonly key: string; readonly version: number }[];
  /** The result of each get, in order. */
  readonly found: readonly (Versioned | undefined)[];
}

export const txnCommand: Command = {
  summary: "check, read and write several keys atomically",
  usage: "txn STEP... [flags]",
  description: `Runs the steps as one transaction, over any keys:
  if-absent KEY       if-version KEY N                if-value KEY VALUE
  get KEY             put KEY VALUE [ttl DURATION]    del KEY
Conditions and gets come first, and see all keys at one moment. If every condition holds, all writes
are applied, and it prints "committed". Otherwise it writes nothing, names the conditions that failed,
and the exit code is 1. Each get prints the key, a tab and the value; only the key if it has no value.
One VALUE may be -, for standard input.

With --output json it prints {"outcome": "committed" or "condition-failed", "failed": [{"key",
"version"}], "values"}, where "values" has a document of kv get for each get.`,
  examples: [
    "kv txn get ann get bob",
    "kv txn if-value ann 10 if-value bob 0 put ann 5 put bob 5",
    "kv txn if-absent user:7 put user:7 Ada put invite:7 sent ttl 2d del draft:7",
  ],
  arity: [2, 20_000],
  isShortLived: true,
  flags: [...clientFlags, outputFlag, databaseFlag],
  async run(context) {
    const plan = await planOf(context);
    const result = await (await connectToDatabase(context)).transact((tx) => carryOut(tx, plan));
    if (result.failed.length > 0) context.io.conditionFailed?.();
    const document = resultDocument(plan, result);
    const text = resultText(plan, result);
    if (plan.writes.length === 0) printResult(context, document, text);
    else printOutcome(context, document, text, verdict(result));
    return result.failed.length > 0 ? ExitCode.notFound : ExitCode.done;
  },
};

/** Parses the arguments into the transaction's steps. Throws {@link UsageError}, whose message quotes no value. */
async function planOf({ args, io }: Context): Promise<Plan> {
  const plan: Plan = { conditions: [], gets: [], writes: [] };
  let hasReadInput = false;
  const valueOf = async (word: string) => {
    if (word !== "-" || io.isDashText) return bytesOf(word);
    if (hasReadInput) throw new UsageError("only one VALUE can be -: there is one standard input");
    hasReadInput = true;
    return await readValue(io);
  };
  for (let at = 0, previous = ""; at < args.length;) {
    const name = args[at]!;
    const words = STEPS.get(name);
    if (words === undefined) {
      throw new UsageError(`argument ${at + 1} must begin a step: ${[...STEPS.keys()].join(", ")}`);
    }
    const [first, second = ""] = args.slice(at + 1, at += 1 + words.length) as [string, string?];
    if (at > args.length) throw new UsageError(`the last step is incomplete: ${name} ${words.join(" ")}`);
    if (name === "put") plan.writes.push({ key: first, value: await valueOf(second), options: {} });
    else if (name === "del") plan.writes.push({ key: first, value: undefined, options: {} });
    else if (name === "ttl") {
      if (previous !== "put") throw new UsageError("ttl must follow a put: put KEY VALUE ttl DURATION");
      plan.writes.at(-1)!.options.ttlMs = durationOf(first);
    } else if (plan.writes.length > 0) {
      throw new UsageError(`${name} must come before put and del: it sees the keys as they were before`);
    } else if (name === "get") plan.gets.push(first);
    else if (name === "if-absent") {
      plan.conditions.push({
        key: first,
        holds: (found) => found === undefined,
      });
    } else if (name === "if-version") plan.conditions.push(hasVersion(first, second));
    else plan.conditions.push(hasValue(first, await valueOf(second)));
    previous = name;
  }
  return plan;
}

function hasVersion(key: string, typed: string): Condition {
  const version = /^\d+$/.test(typed) ? Number(typed) : 0;
  if (version > 0 && Number.isSafeInteger(version)) {
    return {
      key,
      holds: (found) => found?.version === version,
    };
  }
  throw new UsageError(
    `"${
      excerpt(typed)
    }" is not a version: give an integer from 1, or use if-absent for a key without a value`,
  );
}

function hasValue(key: string, value: Uint8Array): Condition {
  return { key, holds: (found) => found !== undefined && readBinary(found.value) === readBinary(value) };
}

function durationOf(typed: string): number {
  const ms = parseDuration(typed);
  if (ms !== undefined) return ms;
  throw new UsageError(`ttl "${excerpt(typed)}" is not a duration, such as 30s, 1h30m or 2d`);
}

async function carryOut(tx: Transaction, { conditions, gets, writes }: Plan): Promise<Result> {
  const read = (keys: string[]) => Promise.all(keys.map((key) => tx.get(bytesOf(key))));
  const [checked, found] = await Promise.all([read(conditions.map(({ key }) => key)), read(gets)]);
  const failed = conditions.flatMap(({ key, holds }, i) =>
    holds(checked[i]) ? [] : [{ key, version: checked[i]?.version ?? 0 }]
  );
  for (const { key, value, options } of failed.length === 0 ? writes : []) {
    if (value === undefined) tx.delete(bytesOf(key));
    else tx.put(bytesOf(key), value, options);
  }
  return { failed, found };
}

function resultDocument({ gets }: Plan, { failed, found }: Result): object {
  return {
    outcome: failed.length === 0 ? "committed" : "condition-failed",
    failed: failed.map(({ key, version }) => ({ ...jsonField("key", bytesOf(key)), version })),
    values: gets.map((key, i) => foundDocument(key, found[i])),
  };
}

/**
 * Formats the result as a line for each get, and the verdict. Gets alone have no verdict, so that a script can read
 * their lines like those of `kv get`.
 */
function resultText({ conditions, gets, writes }: Plan, result: Result): string {
  const lines = gets.map((key, i) => {
    const found = result.found[i];
    return `${oneLine(bytesOf(key))}${found === undefined ? "" : `\t${oneLine(found.value)}`}\n`;
  });
  return lines.join("") + (conditions.length + writes.length > 0 ? `${verdict(result)}\n` : "");
}

function verdict({ failed }: Result): string {
  if (failed.length === 0) return "committed";
  const states = failed.map(({ key, version }) =>
    `${oneLine(bytesOf(key))} (${version === 0 ? "no value" : `version ${version}`})`
  );
  return `not written: the condition failed for ${states.join(", ")}`;
}
