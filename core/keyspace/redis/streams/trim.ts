/** The trimming options of XADD and XTRIM. */

import { collected, type Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import { parseInteger } from "../../protocol/numbers.ts";
import { CommandError } from "../../protocol/reply.ts";
import { type Id, parseId } from "./ids.ts";
import { acceptPolicy, type Policy, References } from "./references.ts";
import type { Stream } from "./stream.ts";
import type { OptionCursor } from "../../protocol/options.ts";

/**
 * Approximate trimming (`~`) deletes entries in blocks of the size of Redis' stream nodes: this many entries, or fewer
 * if they exceed `STEP_BYTES_MAX`.
 */
const STEP_ENTRIES_MAX = 100;
const STEP_BYTES_MAX = 4096;
/** The most entries that `~` trims at once, unless `LIMIT` is given. */
const DEFAULT_LIMIT = 10_000;

/** The options of XADD end within this many words. */
const OPTION_WORDS_MAX = 14;

/** The trimming options of one XADD or XTRIM. It collects them, and then applies them. */
export class Trim {
  #keep: { readonly length: number } | { readonly fromId: Id } | undefined;
  #isApproximate = false;
  /** The argument of LIMIT, where 0 means no limit. */
  #limit: number | undefined;
  #policy: Policy | undefined;

  /** Reads the next option, if it is one of trimming. */
  accept(cursor: OptionCursor): boolean {
    if (cursor.accept("limit", 1)) {
      this.#limit = parseNonNegative(cursor.next(), "LIMIT");
      return true;
    }
    if (this.#policy === undefined && (this.#policy = acceptPolicy(cursor)) !== undefined) return true;
    const isByLength = cursor.accept("maxlen", 1);
    if (!isByLength && !cursor.accept("minid", 1)) return false;
    if (this.#keep !== undefined) {
      throw misuse("MAXLEN and MINID options at the same time are not compatible");
    }
    this.#isApproximate = cursor.accept("~", 1);
    if (!this.#isApproximate) cursor.accept("=", 1);
    const threshold = cursor.next();
    this.#keep = isByLength
      ? { length: parseNonNegative(threshold, "MAXLEN") }
      : { fromId: parseId(threshold) };
    return true;
  }

  /** Refuses options that do not go together. */
  check(isRequired: boolean): void {
    if (this.#keep === undefined) {
      if (this.#limit) throw misuse("LIMIT cannot be used without specifying a trimming strategy");
      if (isRequired) throw misuse("XTRIM must be called with a trimming strategy");
    }
    if (this.#limit !== undefined && !this.#isApproximate) {
      throw misuse("LIMIT cannot be used without the special ~ option");
    }
  }

  /**
   * Trims the stream, and returns the number of entries deleted.
   *
   * @param endsLong true if the newest entry is known to fill a block alone, so that it need not be read
   */
  apply(stream: Stream, endsLong = false): number | Steps<number> {
    const { entries } = stream;
    const keep = this.#keep;
    if (keep === undefined) return 0;
    let count = "length" in keep ? Math.max(0, entries.count - keep.length) : entries.rankOf(keep.fromId);
    if (this.#isApproximate) count = Math.min(count, (this.#limit ?? DEFAULT_LIMIT) || Infinity);
    if (count > 0 && this.#policy === "delref") return trimWithReferences(stream, count);
    if (count > 0 && this.#policy === "acked") {
      return trimAcknowledged(stream, count, "fromId" in keep ? keep.fromId : undefined, this.#isApproximate);
    }
    if (this.#isApproximate && count > 0 && count < entries.count && !endsLong) {
      // The newest entry stands for all: its page is at hand, so most calls read nothing at the old end.
      const fitting = Math.floor(STEP_BYTES_MAX / entries.at(entries.count - 1)!.value.length);
      count -= count % Math.max(1, Math.min(fitting, STEP_ENTRIES_MAX));
    }
    entries.deleteRange(0, count);
    return count;
  }
}

/**
 * Whether a call of XADD may have MAXLEN or MINID without `~`. It does not parse the call, so it may mistake a field
 * for the option.
 */
export function mayTrimExactly(args: Args): boolean {
  const words = args.slice(2, OPTION_WORDS_MAX);
  return words.some((word, i) => /^(maxlen|minid)$/i.test(word) && words[i + 1] !== "~");
}

/** Deletes the oldest entries, and ends their being pending. Entries that were deleted earlier stay pending. */
function* trimWithReferences(stream: Stream, count: number): Steps<number> {
  const { entries } = stream;
  const lastId = entries.at(count - 1)!.key;
  for (const group of new References(stream).groups) {
    for (const { id } of yield* collected(group.pendingRange(undefined, stream.firstId, lastId))) {
      if (entries.get(id) !== undefined) group.acknowledge(id);
      yield;
    }
  }
  entries.deleteRange(0, count);
  return count;
}

/** Deletes up to `count` of the oldest entries that no group refers to. */
function* trimAcknowledged(
  stream: Stream,
  count: number,
  beforeId: Id | undefined,
  isApproximate: boolean,
): Steps<number> {
  const { entries } = stream;
  const references = new References(stream);
  const end = Math.min(
    stream.rankAfter(references.readByAll),
    beforeId === undefined ? stream.length : entries.rankOf(beforeId),
  );
  const runs = yield* references.freeRuns(end, count, isApproximate);
  // From the end, so that the remaining ranks stay true.
  for (const { from, to } of runs.toReversed()) yield entries.deleteRange(from, to);
  return runs.reduce((sum, { from, to }) => sum + to - from, 0);
}

function parseNonNegative(text: string, option: string): number {
  const value = parseInteger(text);
  if (value < 0) throw new CommandError(`ERR The ${option} argument must be >= 0.`);
  return value;
}

/** The error for options of XADD or XTRIM that do not go together. */
export function misuse(what: string): CommandError {
  return new CommandError(`ERR syntax error, ${what}`);
}
