/** Lists and counts keys: asks each slot's owner, and merges the pages in byte order. */

import { Scope } from "./abort.ts";
import type { Listed } from "./api.ts";
import { checkLevel } from "./level.ts";
import { askOwners, type CallContext, deadlineOf, waitForRing } from "./owners.ts";
import { known } from "../platform/assert.ts";
import type { KvError } from "../platform/errors.ts";
import type { Range } from "../ring/keys.ts";
import { kv } from "../rpc/messages.ts";
import type { ListRequest } from "../../proto/gen/kv/v1/kv.ts";

const UINT32_MAX = 2 ** 32 - 1;

/** An entry, and the monotonic time from which its TTL counts. */
interface Received {
  readonly entry: Listed;
  readonly atMs: number;
}

/** The progress of `Client.list` through the keys of a set of slots that one node owns, and returns page by page. */
interface Cursor {
  readonly slots: readonly number[];
  /** The entries that have been received, but not yet yielded to the caller. */
  readonly entries: readonly Received[];
  /** The bound at which the next page begins: its `from`, or in reverse its `until`. Undefined after the last page. */
  readonly next: Uint8Array | undefined;
}

interface ListSettings {
  readonly limit: number;
  readonly keysOnly: boolean;
  /** Continue without the slots that cannot be read, and throw at the end. */
  readonly partial: boolean;
  readonly collections?: boolean;
  readonly roots?: boolean;
  readonly reverse?: boolean;
  readonly takesPartialCopy?: boolean | undefined;
  readonly withoutSessions?: boolean | undefined;
  /** The slots to list. Default: all. */
  readonly slots?: readonly number[];
  /** Tells which keys to leave out of the list. They do not count against the limit. */
  readonly hides?: (key: Uint8Array) => boolean;
}

/** The fields of a `ListRequest` that are the same for all owners and retries: all but the slots. */
type Query = Omit<ListRequest, "slots">;

/** Yields the entries of a key range in byte order or its reverse, for `Client.list`. */
export async function* list(
  context: CallContext,
  range: Range,
  settings: ListSettings,
  signal?: AbortSignal,
): AsyncGenerator<Listed> {
  const scope = new Scope(context.signal, signal);
  try {
    for await (const entries of mergedPages({ ...context, signal: scope.signal }, range, settings)) {
      for (const { entry, atMs } of entries) {
        if (signal?.aborted) scope.signal.throwIfAborted();
        if (entry.ttlMs === undefined) yield entry;
        else {
          yield {
            ...entry,
            ttlMs: Math.max(1, Math.ceil(entry.ttlMs - (context.clock.monotonicMs() - atMs))),
          };
        }
      }
    }
  } finally {
    scope.close();
  }
}

/**
 * Fetches pages of keys from all owners, and yields their entries merged in byte order, an array at a time. A key is
 * held back until no owner's next page can have an earlier one.
 */
async function* mergedPages(
  context: CallContext,
  range: Range,
  settings: ListSettings,
): AsyncGenerator<Received[]> {
  let deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const { reverse = false } = settings;
  if (reverse) checkLevel(ring, "a list in reverse");
  const order = (a: Uint8Array, b: Uint8Array) => reverse ? Buffer.compare(b, a) : Buffer.compare(a, b);
  let cursors: Cursor[] = [{
    slots: settings.slots ?? [...ring.slots.keys()],
    entries: [],
    next: reverse ? range.until : range.from,
  }];
  let failure: KvError | undefined;
  for (let left = settings.limit; left > 0; deadlineMs = deadlineOf(context)) {
    const filled = cursors.filter(({ entries, next }) => entries.length > 0 || next === undefined);
    const drained = cursors.filter((each) => !filled.includes(each));
    const share = Math.ceil(1.5 * left / Math.max(ring.nodes.length, 1)) + 2;
    const query = {
      ...range,
      ...databaseField(context),
      limit: share > UINT32_MAX ? 0 : share,
      keysOnly: settings.keysOnly,
      ...settings.collections ? { types: true } : {},
      ...settings.roots ? { roots: true } : {},
      ...reverse ? { reverse } : {},
      ...settings.takesPartialCopy ? { takesPartialCopy: true } : {},
      ...settings.withoutSessions ? { withoutSessions: true } : {},
    };
    const pages = await Promise.all(drained.map((cursor) => nextPages(context, cursor, query, deadlineMs)));
    failure ??= pages.find((page) => page.failure !== undefined)?.failure;
    if (failure !== undefined && !settings.partial) throw failure;
    cursors = [...filled, ...pages.flatMap((page) => page.cursors)];
    const [end] = cursors.flatMap(({ next }) => next ?? []).sort(order);
    const isReady = ({ entry: { key } }: Received) =>
      end === undefined || (reverse ? Buffer.compare(key, end) >= 0 : Buffer.compare(key, end) < 0);
    const ready = cursors.flatMap(({ entries }) => entries.filter(isReady)).filter(({ entry: { key } }) =>
      !settings.hides?.(key)
    );
    cursors = cursors.map((each) => ({ ...each, entries: each.entries.filter((entry) => !isReady(entry)) }));
    yield ready.sort((a, b) => order(a.entry.key, b.entry.key)).slice(0, left);
    left -= ready.length;
    if (end === undefined) break;
  }
  if (failure !== undefined) throw failure;
}

/**
 * Fetches the next page of keys of a set of slots. Returns the page, with its continuation point, as one `Cursor` for
 * each node that owns some of those slots by now.
 */
async function nextPages(
  context: CallContext,
  { slots, next }: Cursor,
  query: Query,
  deadlineMs: number,
): Promise<{ readonly cursors: Cursor[]; readonly failure: KvError | undefined }> {
  const bound = known(next, "where the next page begins");
  const rest = query.reverse ? { until: bound } : { from: bound };
  const request = (slots: number[]) => ({ ...query, ...rest, slots });
  const { parts, failure } = await askOwners(context, kv.list, request, slots, deadlineMs);
  const atMs = context.clock.monotonicMs();
  const cursors = parts.map(({ slots, reply: { entries, next } }) => {
    const listed = entries.map(({ key, value, version, ttlMs, type }) => {
      const entry = ttlMs === 0 ? { key, value, version } : { key, value, version, ttlMs };
      return { atMs, entry: type === undefined ? entry : { ...entry, collection: type } };
    });
    return { slots, entries: listed, next: next.length === 0 ? undefined : next };
  });
  return { cursors, failure };
}

/** Returns the number of keys in a range, summed over all owners. */
export async function count(context: CallContext, range: Range): Promise<number> {
  const deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const query = { ...range, ...databaseField(context), limit: 0, keysOnly: true, withoutWaiters: true };
  const request = (slots: number[]) => ({ ...query, slots });
  const { parts, failure } = await askOwners(context, kv.count, request, [...ring.slots.keys()], deadlineMs);
  if (failure !== undefined) throw failure;
  return parts.reduce((sum, { reply }) => sum + reply.keys, 0);
}

function databaseField({ db = 0 }: CallContext): Pick<ListRequest, "db"> {
  return db === 0 ? {} : { db };
}
