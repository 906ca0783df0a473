/**
 * Numbers for the commands that a script has called. A script's result names them all, is logged, and is decoded again, so
 * their titles would cost a short script a twentieth of its work. A number is a hash, and so the same in every release.
 */

import { assert } from "../../platform/assert.ts";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { crc32Within } from "../../platform/checksum.ts";
import { REDIS_COMMANDS } from "./table.ts";
import type { ScriptTrace } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * The number of bits dropped from the CRC-32 of a command's name, such as `client|list`, so that the hash fits into a
 * varint of four bytes.
 */
const DROPPED_BITS = 4;

const numbers = new Map<string, number>();
const titles = new Map<number, string>();

/**
 * Fills the maps between the titles of commands, such as `client|list`, and the hashes that stand for them in a
 * script's result. It runs on first use, since a process without scripts never needs them.
 */
function fillTables(): void {
  for (const { name, subcommands } of REDIS_COMMANDS.values()) {
    for (const title of [name, ...Array.from(subcommands?.keys() ?? [], (word) => `${name}|${word}`)]) {
      const number = crc32Within(bytesFromBinary(title), 0, title.length) >>> DROPPED_BITS;
      assert(!titles.has(number), "no two commands have the same number");
      numbers.set(title, number);
      titles.set(number, title);
    }
  }
}

/**
 * Shrinks a script's trace: it replaces the titles of the called commands, such as `client|list`, by short hashes of
 * them.
 */
export function numberCalls(trace: ScriptTrace): void {
  if (numbers.size === 0) fillTables();
  for (const title of trace.commands) trace.commandNumbers.push(numbers.get(title)!);
  trace.commands = [];
}

/**
 * Returns the name, such as `client|list`, of the command at `index` in the list of those that a script has called. It
 * is undefined if only a later release knows that command.
 */
export function calledTitle({ commandNumbers }: ScriptTrace, index: number): string | undefined {
  if (titles.size === 0) fillTables();
  return titles.get(commandNumbers[index]!);
}
