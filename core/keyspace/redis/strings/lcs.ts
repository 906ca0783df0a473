/** LCS: the longest common subsequence of two strings. */

import { isString } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { readAll } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { parseInteger } from "../../protocol/numbers.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import { EMPTY, stringIn } from "./value.ts";
import { OptionCursor } from "../../protocol/options.ts";

/**
 * The cells of the LCS table that cost one unit of fuel. A cell takes one bit, and the limit on their number is Redis'.
 */
const CELLS_PER_FUEL = 128;
const CELLS_MAX = 2 ** 27;

/** A run of bytes that both strings have, by its first index in each. */
interface Match {
  inA: number;
  inB: number;
  length: number;
}

/** The runs of one longest subsequence, last first. Among equally long ones it picks the one that Redis does. */
function findMatches(a: Uint8Array, b: Uint8Array): Match[] {
  // Bit `i * b.length + j`: for the prefixes that end at a[i] and b[j], it is better to drop a[i] than b[j].
  const dropsA = new Uint8Array(Math.ceil(a.length * b.length / 8));
  const lengths = new Uint32Array(b.length);
  for (let i = 0, cell = 0; i < a.length; i++) {
    for (let j = 0, left = 0, diagonal = 0; j < b.length; j++, cell++) {
      const above = lengths[j]!;
      if (above > left) dropsA[cell >>> 3]! |= 1 << (cell & 7);
      lengths[j] = left = a[i] === b[j] ? diagonal + 1 : Math.max(above, left);
      diagonal = above;
    }
  }
  const matches: Match[] = [];
  for (let i = a.length - 1, j = b.length - 1; i >= 0 && j >= 0;) {
    const cell = i * b.length + j;
    const last = matches.at(-1);
    if (a[i] !== b[j]) {
      if (dropsA[cell >>> 3]! >> (cell & 7) & 1) i--;
      else j--;
    } else if (last?.inA === i + 1 && last.inB === j + 1) {
      last.inA = i--;
      last.inB = j--;
      last.length++;
    } else matches.push({ inA: i--, inB: j--, length: 1 });
  }
  return matches;
}

function parseOptions(args: Args): { flags: Set<string>; lengthMin: number } {
  const flags = new Set<string>();
  let lengthMin = 0;
  for (const cursor = new OptionCursor(args, 3); cursor.hasMore;) {
    const name = cursor.nextName();
    if (name === "idx" || name === "len" || name === "withmatchlen") flags.add(name);
    else if (name === "minmatchlen") lengthMin = parseInteger(cursor.next());
    else throw syntaxError();
  }
  if (flags.has("len") && flags.has("idx")) {
    throw new CommandError("ERR If you want both the length and indexes, please just use IDX.");
  }
  return { flags, lengthMin };
}

function* lcs(session: Session, args: Args): Steps<Reply> {
  const [a = EMPTY, b = EMPTY] = (yield* readAll(session, args.slice(1, 3))).map((row, i) => {
    if (row === undefined || isString(row.type)) return row && stringIn(session, args[1 + i]!, row);
    throw new CommandError("ERR The specified keys must contain string values");
  });
  const { flags, lengthMin } = parseOptions(args);
  const cells = (a.length + 1) * (b.length + 1);
  if (cells > CELLS_MAX) {
    throw new CommandError("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
  }
  session.spend(Math.ceil(cells / CELLS_PER_FUEL), cells / 8);
  const matches = findMatches(a, b);
  const total = matches.reduce((sum, { length }) => sum + length, 0);
  if (flags.has("len")) return total;
  if (flags.has("idx")) {
    const ranges = matches.filter(({ length }) => length >= lengthMin).map(({ inA, inB, length }) => [
      [inA, inA + length - 1],
      [inB, inB + length - 1],
      ...flags.has("withmatchlen") ? [length] : [],
    ]);
    return { type: "map", items: ["matches", ranges, "len", total] };
  }
  const common = new Uint8Array(total);
  let end = total;
  for (const { inA, length } of matches) common.set(a.subarray(inA, inA + length), end -= length);
  return common;
}

export const LCS_COMMANDS: readonly RedisCommand[] = [
  { name: "lcs", arity: -3, flags: ["readonly"], keys: [1, 2, 1], group: "string", run: lcs },
];
