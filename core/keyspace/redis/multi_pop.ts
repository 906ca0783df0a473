/** What the pops from several keys share, and arguments that begin with a number of keys, as in `ZMPOP 2 a b MIN`. */

import type { Args } from "../protocol/args.ts";
import { syntaxError } from "../protocol/errors.ts";
import { INT64_MAX, int64Of, parseIntegerIn } from "../protocol/numbers.ts";
import { OptionCursor } from "../protocol/options.ts";
import { mapPaced } from "../pace.ts";
import { andThen, type Steps } from "../steps.ts";
import { KEY_FUEL } from "./access.ts";
import type { Session } from "./command.ts";

/**
 * Pops from the first of the keys that exists, or returns `otherwise`. The types of the keys behind that one do not
 * matter, but all are read, so that one trial run finds all misses.
 */
export function popFirst<R>(
  session: Session,
  keys: Args,
  otherwise: R,
  pop: (key: string) => R | Steps<R>,
): R | Steps<R> {
  const exists = (key: string) => session.rows.readDraft(session.db, key) !== undefined;
  return andThen(mapPaced(session, keys, KEY_FUEL.read * keys.length, exists), (existing: boolean[]) => {
    const key = keys[existing.indexOf(true)];
    return key === undefined ? otherwise : pop(key);
  });
}

/** Returns the keys that follow their count at `countAt`, for `findKeys`. There are none if the count is no number. */
export function countedKeys(args: Args, countAt: number): Args {
  const count = Number(int64Of(args[countAt] ?? "") ?? 0);
  return args.slice(countAt + 1, countAt + 1 + Math.max(0, count));
}

/**
 * Parses `numkeys key [key ...] end [COUNT count]`, starting at `countAt`. `ends` are the allowed ends, in lower case.
 */
export function parseMultiPop<End extends string>(
  args: Args,
  countAt: number,
  ends: readonly End[],
): { keys: Args; end: End; count: number } {
  const endAt = countAt + 1 +
    parseIntegerIn(args[countAt]!, 1, INT64_MAX, "ERR numkeys should be greater than 0");
  const cursor = new OptionCursor(args, endAt);
  const end = ends.find((each) => cursor.accept(each));
  if (end === undefined) throw syntaxError();
  const text = cursor.accept("count", 1) ? cursor.next() : "1";
  const count = parseIntegerIn(text, 1, INT64_MAX, "ERR count should be greater than 0");
  if (cursor.hasMore) throw syntaxError();
  return { keys: args.slice(countAt + 1, endAt), end, count };
}
