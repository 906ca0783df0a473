/** HSCAN, SSCAN and ZSCAN, and the arguments that they share with SCAN. */

import type { Args } from "../../protocol/args.ts";
import type { Session } from "../command.ts";
import { hashAt, memberCursorOf } from "../cursors.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { matchesGlob } from "../../protocol/glob.ts";
import { parseInteger } from "../../protocol/numbers.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import { OptionCursor } from "../../protocol/options.ts";

const DEFAULT_COUNT = 10;

export interface ScanOptions {
  count: number;
  pattern?: string;
  /** The argument of the option TYPE, in lower case. */
  type?: string;
  omitsValues?: boolean;
}

export interface Scannable<M> {
  /** About `count` members from the cursor on, and the next cursor, which is 0 at the end. */
  scan(cursor: number, count: number): { readonly cursor: number; readonly members: readonly M[] };
}

/** Parses a cursor: an unsigned 64-bit integer, rounded beyond 2^53. As in Redis, a negative one wraps around. */
export function parseCursor(text: string): number {
  if (!/^[+-]?\d{1,20}$|^$/.test(text) || BigInt(text.replace("-", "")) >= 2n ** 64n) {
    throw new CommandError("ERR invalid cursor");
  }
  return Number(BigInt.asUintN(64, BigInt(text)));
}

/** The options that leave out values, with the one command that has each. */
const OMISSIONS: ReadonlyMap<string, string> = new Map([["novalues", "HSCAN"], ["noscores", "ZSCAN"]]);

/** Parses the options that follow a scan's cursor. `command` is the command's name in upper case. */
export function parseScanOptions(words: Args, allowsType: boolean, command = "SCAN"): ScanOptions {
  const options: ScanOptions = { count: DEFAULT_COUNT };
  for (const cursor = new OptionCursor(words); cursor.hasMore;) {
    const option = cursor.nextName();
    const owner = OMISSIONS.get(option);
    if (owner !== undefined) {
      if (owner !== command) {
        throw new CommandError(`ERR ${option.toUpperCase()} option can only be used in ${owner}`);
      }
      options.omitsValues = true;
      continue;
    }
    const value = cursor.next();
    if (option === "match") options.pattern = value;
    else if (option === "type" && allowsType) options.type = value.toLowerCase();
    else if (option !== "count" || (options.count = parseInteger(value)) < 1) throw syntaxError();
  }
  return options;
}

/**
 * Runs `COMMAND key cursor [MATCH pattern] [COUNT count] [NOVALUES|NOSCORES]`.
 *
 * @param open reads the key; undefined if it does not exist
 * @param itemsOf what a member adds to the reply
 */
export function scanMembers<M extends { readonly name: string }>(
  session: Session,
  args: Args,
  open: () => Scannable<M> | undefined,
  itemsOf: (member: M) => readonly Reply[],
): Reply {
  const from = parseCursor(args[2]!);
  const collection = open();
  // Redis does not look at the options if the key does not exist.
  if (collection === undefined) return ["0", []];
  const { count, pattern = "*", omitsValues } = parseScanOptions(
    args.slice(3),
    false,
    args[0]!.toUpperCase(),
  );
  const { cursor, members } = collection.scan(hashAt(from), count);
  const matches = ({ name }: M) => {
    session.spend(name.length * pattern.length / 256);
    // In Redis only the plain `*` matches the empty member, not `**`.
    return name === "" ? pattern === "" : matchesGlob(pattern, name);
  };
  const found = pattern === "*" ? members : members.filter(matches);
  const items = omitsValues ? found.map(({ name }) => name) : found.flatMap(itemsOf);
  return [String(memberCursorOf(cursor)), items];
}
