/** What Tab adds in the shell: only what all matching commands, flags or keys share. */

import type { Completion } from "./editor.ts";
import { wordStart } from "./entry.ts";
import { commandLine, type Shell } from "./lines.ts";
import { splitWords, type Word } from "./words.ts";
import { splitCommandLine } from "../framework/command_line.ts";
import { bytesOf, oneWord } from "../framework/io.ts";
import { findName } from "../framework/names.ts";
import { parseDatabase } from "../keyspace/stored.ts";
import type { Client } from "../../core/client/api.ts";
import { bytesFromBinary, readBinary } from "../../core/platform/bytes.ts";
import { settingFlags } from "../../core/platform/config.ts";
import { quietly } from "../../core/platform/errors.ts";
import { UNPRINTABLE } from "../../core/platform/text.ts";

const KEYS_SHOWN_MAX = 50;
const KEYS_WAIT_MS = 1000;
const NOTHING: Completion = { word: undefined, matches: [] };
/** Matches the beginning of a text up to where it would need quotes, or is not UTF-8. */
const PLAIN_START = new RegExp(`^(?!["']|--)[^\\s\\ufffd${UNPRINTABLE}]*`, "u");

/** Completes the last word of the line. Never rejects. */
export function complete(shell: Shell, line: string): Promise<Completion> {
  const start = wordStart(line);
  // Within quotes, what follows a space is no word of its own.
  const earlier = quietly(() => splitWords(line.slice(0, start)));
  if (earlier === undefined) return Promise.resolve(NOTHING);
  if (earlier[0]?.text === "kv") earlier.shift();
  return completeWord(shell, earlier, line.slice(start)).catch(() => NOTHING);
}

async function completeWord(shell: Shell, [first, ...rest]: Word[], typed: string): Promise<Completion> {
  const name = findName(first?.text ?? "help", shell.names);
  if (name === undefined) return NOTHING;
  if (name === "help") return among(shell.names, typed);
  const command = await shell.commands.load(name);
  const { flags, choices, usage, completions } = command;
  if (typed.startsWith("--")) {
    return among(
      [...flags.map((flag) => flag.name), ...settingFlags(name)].map((flag) => `--${flag}`),
      typed,
    );
  }
  // This throws if the word is the value of a flag.
  const { args, typed: given } = splitCommandLine(commandLine(rest, command), flags, settingFlags(name));
  // Another cluster, or all databases, may have other keys.
  const mayListKeys = !("addr" in given) && given["db"] !== "all";
  const db = mayListKeys && typeof given["db"] === "string" ? parseDatabase(given["db"], "--db") : shell.db;
  const keys = async () => mayListKeys ? await amongKeys(shell.session.client, db, typed) : NOTHING;
  if (choices !== undefined && args.length === 0) return among(choices, typed);
  if (completions !== undefined) {
    const words = await completions(args);
    if (words === undefined) return await keys();
    const isUpperCase = /[A-Z]/.test(typed);
    return isUpperCase
      ? among(words.map((word) => word.toUpperCase()), typed.toUpperCase())
      : among(words, typed);
  }
  if (!/KEY|PREFIX/.test(usage) || (args.length > 0 && name === "put")) return NOTHING;
  return await keys();
}

function among(words: readonly string[], typed: string): Completion {
  const matches = words.filter((word) => word.startsWith(typed));
  if (matches.length === 0) return NOTHING;
  const shared = matches.length === 1 ? `${matches[0]} ` : matches.reduce(sharedStart);
  return { word: shared === typed ? undefined : shared, matches };
}

async function amongKeys(client: Client, db: number, typed: string): Promise<Completion> {
  /** Lists the matching keys, as binary strings. */
  const list = (limit: number, after?: string) => {
    const start = after === undefined ? {} : { after: bytesFromBinary(after) };
    const options = { keysOnly: true, limit, timeoutMs: KEYS_WAIT_MS, ...start };
    return Array.fromAsync(client.databases.list(db, bytesOf(typed), options), ({ key }) => readBinary(key));
  };
  const keys = await list(KEYS_SHOWN_MAX);
  if (keys.length === 0) return NOTHING;
  const matches = keys.map((key) => oneWord(bytesFromBinary(key)));
  if (keys.length === 1) return { word: matches[0], matches };
  let shared = keys.reduce(sharedStart);
  if (keys.length === KEYS_SHOWN_MAX) {
    matches.push("...");
    // Keys are in order, so one that shares less comes after all that begin with `shared`.
    for (let [later] = await list(1, `${shared}\xff`); later !== undefined;) {
      shared = sharedStart(shared, later);
      [later] = await list(1, later > `${shared}\xff` ? later : `${shared}\xff`);
    }
  }
  const plain = PLAIN_START.exec(new TextDecoder().decode(bytesFromBinary(shared)))?.[0] ?? "";
  return { word: plain.length > typed.length ? plain : undefined, matches };
}

function sharedStart(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.slice(0, length);
}
