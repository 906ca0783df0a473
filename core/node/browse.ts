/** What a `Browse` call sees: the keys below a prefix that the caller may read, folded into directories. */

import { databaseRefusal, UserRights } from "../acl/rights.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import type { Caller } from "../platform/ports.ts";
import { checkDatabase } from "../platform/spaces.ts";
import { rangeOf } from "../ring/keys.ts";
import type { Engine } from "../storage/engine.ts";
import type { BrowseRequest } from "../../proto/gen/kv/v1/databases.ts";

/** The keys in [from, until), as binary strings. An empty `until` means no bound. */
interface Span {
  readonly from: string;
  readonly until: string;
}

/**
 * The keys of a database that one `Browse` request may see: those with its prefix that the caller may read. It groups
 * them into directories by separator characters.
 */
export class Browsing {
  /** The range of keys from where the request starts, `request.from`, to the last key with its prefix. */
  readonly span: Span;
  /** The key ranges within the requested range that the caller has the right to read, in ascending order. */
  readonly #readable: readonly Span[];
  readonly #separators: string;

  /** Validates the request. Throws KvError `invalid`, or `forbidden` if the caller may read no key with the prefix there. */
  constructor(private readonly engine: Engine, private readonly request: BrowseRequest, caller: Caller) {
    const { db, prefix, from, separators } = request;
    checkDatabase(db);
    if (prefix.length > KEY_BYTES_MAX || from.length > KEY_BYTES_MAX + 1 || separators.length > 256) {
      throw new KvError("invalid", `a prefix or position has at most ${KEY_BYTES_MAX} bytes, as a key does`);
    }
    const refusal = databaseRefusal(caller, db);
    if (refusal !== undefined) throw refusal;
    const whole = spanOf(readBinary(prefix));
    const allowed = within(caller instanceof UserRights ? caller.readable() : [whole], whole);
    if (allowed.length === 0) {
      const message =
        `the user ${caller.name} may not read keys with this prefix. An admin can allow it: kv user allow`;
      throw new KvError("forbidden", message);
    }
    this.span = { from: higher(whole.from, readBinary(from)), until: whole.until };
    this.#readable = within(allowed, this.span);
    this.#separators = readBinary(separators);
  }

  /**
   * Yields the slot's readable keys in byte order, starting after the given directory. The iterator is valid for this
   * turn only.
   */
  *keys(slot: number, afterDirectory?: string): Generator<string> {
    const from = afterDirectory === undefined ? this.span.from : spanOf(afterDirectory).until;
    if (from === "") return;
    for (const span of within(this.#readable, { from, until: "" })) {
      yield* this.engine.sorted.keysFrom(slot, span.from, span.until, this.request.db);
    }
  }

  /**
   * The key's directory: its start, through its first separator after the prefix. Undefined if it has no such
   * separator.
   */
  directoryOf(key: string): string | undefined {
    if (this.#separators === "") return undefined;
    for (let at = this.request.prefix.length; at < key.length; at++) {
      if (this.#separators.includes(key[at]!)) return key.slice(0, at + 1);
    }
    return undefined;
  }

  /** Counts the slot's keys in a directory, without visiting them. */
  count(slot: number, directory: string): number {
    return within(this.#readable, spanOf(directory)).reduce(
      (sum, { from, until }) => sum + this.engine.sorted.countKeys(slot, from, until, false, this.request.db),
      0,
    );
  }
}

function spanOf(prefix: string): Span {
  const { from, until } = rangeOf(bytesFromBinary(prefix));
  return { from: readBinary(from), until: readBinary(until) };
}

function within(spans: readonly Span[], bounds: Span): Span[] {
  return spans.map(({ from, until }) => ({
    from: higher(from, bounds.from),
    until: until === "" || (bounds.until !== "" && bounds.until < until) ? bounds.until : until,
  })).filter(({ from, until }) => until === "" || from < until);
}

function higher(a: string, b: string): string {
  return a > b ? a : b;
}
