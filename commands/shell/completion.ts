/** What Tab adds in the shell: only what all matching commands, flags or keys share. */

import type { Completion } from "./editor.ts";
import { wordStart } from "./entry.ts";
import type { Shell } from "./lines.ts";
import { bytesOf, oneWord } from "../framework/io.ts";
import { findName } from "../framework/names.ts";
import { listKeys } from "../keyspace/stored.ts";
import { bytesFromBinary, readBinary } from "../../core/platform/bytes.ts";
import { settingFlags } from "../../core/platform/config.ts";
import { UNPRINTABLE } from "../../core/platform/text.ts";

const KEYS_SHOWN_MAX = 50;
const KEYS_WAIT_MS = 1000;
const NOTHING: Completion = { word: undefined, matches: [] };
/** Matches the beginning of a text up to where it would need quotes, or is not UTF-8. */
const PLAIN_START = new RegExp(`^(?!["']|--)[^\\s\\ufffd${UNPRINTABLE}]*`, "u");

/** Completes the last word of the line. Never rejects. */
export function complete(shell: Shell, line: string): Promise<Completion> {
  const start = wordStart(line);
  const earlier = line.slice(0, start).split(/\s+/).filter((word) => word !== "");
  if (earlier[0] === "kv") earlier.shift();
  return completeWord(shell, earlier, line.slice(start)).catch(() => NOTHING);
}

async function completeWord(shell: Shell, [first, ...args]: string[], typed: string): Promise<Completion> {
  const name = findName(first ?? "help", shell.names);
  if (name === undefined) return NOTHING;
  if (name === "help") return among(shell.names, typed);
  const { flags, choices, usage, completions } = await shell.commands.load(name);
  if (typed.startsWith("--")) {
    return among(
      [...flags.map((flag) => flag.name), ...settingFlags(name)].map((flag) => `--${flag}`),
      typed,
    );
  }
  if (choices !== undefined && args.length === 0) return among(choices, typed);
  if (completions !== undefined) {
    const words = await completions(args);
    if (words === undefined) return await amongKeys(shell, typed);
    const isUpperCase = /[A-Z]/.test(typed);
    return isUpperCase
      ? among(words.map((word) => word.toUpperCase()), typed.toUpperCase())
      : among(words, typed);
  }
  if (!/KEY|PREFIX/.test(usage) || (args.length > 0 && name === "put")) return NOTHING;
  return await amongKeys(shell, typed);
}

function among(words: readonly string[], typed: string): Completion {
  const matches = words.filter((word) => word.startsWith(typed));
  if (matches.length === 0) return NOTHING;
  const shared = matches.length === 1 ? `${matches[0]} ` : matches.reduce(sharedStart);
  return { word: shared === typed ? undefined : shared, matches };
}

async function amongKeys({ session: { client }, db }: Shell, typed: string): Promise<Completion> {
  /** Lists the matching keys, as binary strings. */
  const list = (limit: number, after?: string) => {
    const start = after === undefined ? {} : { after: bytesFromBinary(after) };
    const options = { keysOnly: true, limit, timeoutMs: KEYS_WAIT_MS, ...start };
    return Array.fromAsync(listKeys(client, db, bytesOf(typed), options), ({ key }) => readBinary(key));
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
