/** Lists and counts keys: asks each slot's owner, and merges the pages in byte order. */

import { abortable, abortedError, deferred, onAbort, Scope } from "./abort.ts";
import type { Listed } from "./api.ts";
import { isPermanent } from "./operation.ts";
import type { RingSource } from "./ring_source.ts";
import { known } from "../platform/assert.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Method, World } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import type { Range } from "../ring/keys.ts";
import { keyOf, membersOf, type Ring, slotRuns } from "../ring/ring.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type { ErrorDetail, ListRequest } from "../../proto/gen/kv/v1/kv.ts";

export interface ListContext extends Pick<World, "clock" | "random" | "transport"> {
  readonly source: RingSource;
  /** The timeout of a count, or of one page of a list. Time that the caller spends between entries does not count. */
  readonly timeoutMs: number;
  /** Aborts with a `KvError` when the client is closed, or when the call is aborted. */
  readonly signal: AbortSignal;
}

/** While an owner has not replied, the client checks this often whether the ring has replaced it. */
const OWNER_CHECK_MS = 500;
const UINT32_MAX = 2 ** 32 - 1;

/** An entry, and the monotonic time from which its TTL counts. */
interface Received {
  readonly entry: Listed;
  readonly atMs: number;
}

/** The position in a set of slots that one node listed together. */
interface Cursor {
  readonly slots: readonly number[];
  /** Received, but not yet yielded to the caller. */
  readonly entries: readonly Received[];
  /** The first key of the next page; undefined after the last page. */
  readonly next: Uint8Array | undefined;
}

interface ListSettings {
  readonly limit: number;
  readonly keysOnly: boolean;
  /** Continue without the slots that cannot be read, and throw at the end. */
  readonly partial: boolean;
  readonly collections?: boolean;
  /** Default: all. */
  readonly slots?: readonly number[];
  /** These keys are left out, and do not count against the limit. */
  readonly hides?: (key: Uint8Array) => boolean;
}

/** The fields of a request that are the same for all owners and attempts. */
type Query = Omit<ListRequest, "slots">;

/** See `Client.list`. */
export async function* list(
  context: ListContext,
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
        else {yield {
            ...entry,
            ttlMs: Math.max(1, Math.ceil(entry.ttlMs - (context.clock.monotonicMs() - atMs))),
          };}
      }
    }
  } finally {
    scope.close();
  }
}

/** A key is yielded once it is below the next page of every cursor. */
async function* mergedPages(
  context: ListContext,
  range: Range,
  settings: ListSettings,
): AsyncGenerator<Received[]> {
  let deadlineMs = deadlineOf(context);
  const ring = await abortable(context.source.wait(context.timeoutMs), context.signal);
  let cursors: Cursor[] = [{
    slots: settings.slots ?? [...ring.slots.keys()],
    entries: [],
    next: range.from,
  }];
  let failure: KvError | undefined;
  for (let left = settings.limit; left > 0; deadlineMs = deadlineOf(context)) {
    const filled = cursors.filter(({ entries, next }) => entries.length > 0 || next === undefined);
    const drained = cursors.filter((each) => !filled.includes(each));
    const share = Math.ceil(1.5 * left / Math.max(ring.nodes.length, 1)) + 2;
    const query = {
      until: range.until,
      limit: share > UINT32_MAX ? 0 : share,
      keysOnly: settings.keysOnly,
      ...settings.collections ? { types: true } : {},
    };
    const pages = await Promise.all(drained.map((cursor) => nextPages(context, cursor, query, deadlineMs)));
    failure ??= pages.find((page) => page.failure !== undefined)?.failure;
    if (failure !== undefined && !settings.partial) throw failure;
    cursors = [...filled, ...pages.flatMap((page) => page.cursors)];
    const [end] = cursors.flatMap(({ next }) => next ?? []).sort(Buffer.compare);
    const isReady = ({ entry: { key } }: Received) => end === undefined || Buffer.compare(key, end) < 0;
    const ready = cursors.flatMap(({ entries }) => entries.filter(isReady)).filter(({ entry: { key } }) =>
      !settings.hides?.(key)
    );
    cursors = cursors.map((each) => ({ ...each, entries: each.entries.filter((entry) => !isReady(entry)) }));
    yield ready.sort((a, b) => Buffer.compare(a.entry.key, b.entry.key)).slice(0, left);
    left -= ready.length;
    if (end === undefined) break;
  }
  if (failure !== undefined) throw failure;
}

/** Fetches a cursor's next page. If its slots now have several owners, it returns one cursor for each. */
async function nextPages(
  context: ListContext,
  { slots, next }: Cursor,
  query: Omit<Query, "from">,
  deadlineMs: number,
): Promise<{ readonly cursors: Cursor[]; readonly failure: KvError | undefined }> {
  const from = known(next, "where the next page begins");
  const request = (slots: number[]) => ({ ...query, from, slots });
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

/** See `Client.count`. */
export async function count(context: ListContext, range: Range): Promise<number> {
  const deadlineMs = deadlineOf(context);
  const ring = await abortable(context.source.wait(context.timeoutMs), context.signal);
  const request = (slots: number[]) => ({ ...range, slots, limit: 0, keysOnly: true, withoutWaiters: true });
  const { parts, failure } = await askOwners(context, kv.count, request, [...ring.slots.keys()], deadlineMs);
  if (failure !== undefined) throw failure;
  return parts.reduce((sum, { reply }) => sum + reply.keys, 0);
}

/** When a call that begins now times out. */
export function deadlineOf({ clock, timeoutMs }: ListContext): number {
  return clock.monotonicMs() + timeoutMs;
}

/** A node's reply, and the slots that it covers. */
interface Part<R> {
  readonly slots: readonly number[];
  readonly reply: R;
}

/**
 * Asks the owners until one reply covers each slot. A refused slot may have moved, so each retry follows the newest ring.
 * If the deadline passes first, `failure` names the missing slots.
 */
export async function askOwners<Q, R extends { readonly refused: readonly ErrorDetail[] }>(
  context: ListContext,
  method: Method<Q, R>,
  requestFor: (slots: number[]) => NoInfer<Q>,
  slots: readonly number[],
  deadlineMs: number,
): Promise<{ readonly parts: readonly Part<R>[]; readonly failure: KvError | undefined }> {
  const { clock, random, source, signal } = context;
  const remainingMs = () => deadlineMs - clock.monotonicMs();
  const parts: Part<R>[] = [];
  const missing = new Set(slots);
  /** The latest reason for each slot that is missing. */
  const reasons = new Map<number | undefined, KvError>();
  const ask = async (address: string, slots: number[]) => {
    try {
      const timeoutMs = Math.max(1, Math.ceil(remainingMs()));
      const reply = await callOwner(context, address, slots, method, requestFor(slots), timeoutMs);
      const refused = new Set(reply.refused.map(({ slot }) => slot));
      const covered = slots.filter((slot) => !refused.has(slot));
      for (const detail of reply.refused) reasons.set(detail.slot, errorFromDetail(detail));
      for (const slot of covered) missing.delete(slot);
      if (covered.length > 0) parts.push({ slots: covered, reply });
    } catch (cause) {
      if (isPermanent(cause)) throw cause;
      const error = cause instanceof KvError
        ? cause
        : new UnreachableError(`${address} does not answer (${messageOf(cause)})`, { cause });
      // An attempt that the deadline cut short says less than an earlier refusal.
      for (const slot of slots) if (remainingMs() > 0 || !reasons.has(slot)) reasons.set(slot, error);
    }
  };
  for (let failures = 1; !signal.aborted; failures++) {
    const before = missing.size;
    await Promise.all([...byOwner(ringOf(context), missing)].map((each) => ask(...each)));
    if (missing.size === 0) return { parts, failure: undefined };
    if (missing.size < before) failures = 1;
    void source.ask();
    if (remainingMs() > 0) await pause(context, Math.min(backoffMs(failures, random), remainingMs()));
    if (remainingMs() <= 0 && !signal.aborted) return { parts, failure: timeoutError([...missing], reasons) };
  }
  throw abortedError(signal);
}

function timeoutError(missing: number[], reasons: ReadonlyMap<number | undefined, KvError>): KvError {
  const reason = missing.map((slot) => reasons.get(slot)).find((each) => each !== undefined);
  const why = reason?.message ?? "they have no owner yet, see kv status";
  // A wrong owner is a matter of routing, which callers never see.
  const code = reason === undefined || reason.code === "wrong-owner" ? "unavailable" : reason.code;
  return new KvError(code, `slots ${slotRuns(missing)} could not be read: ${why}`);
}

/**
 * Calls one owner. It stops waiting when the signal aborts, or when the ring gives one of the slots to another node:
 * otherwise a frozen owner would use up the whole timeout, although its successor could reply.
 */
async function callOwner<Q, R>(
  context: ListContext,
  address: string,
  slots: readonly number[],
  method: Method<Q, R>,
  request: Q,
  timeoutMs: number,
): Promise<R> {
  const { clock, signal, source, transport } = context;
  const abandoned = deferred<never>();
  const abandon = () => abandoned.reject(new UnreachableError(`${address} does not answer`));
  const check = () => {
    const owned = byOwner(ringOf(context), slots).get(address) ?? [];
    if (owned.length < slots.length) return abandon();
    void source.ask();
    cancel = clock.after(OWNER_CHECK_MS, check);
  };
  let cancel = clock.after(OWNER_CHECK_MS, check);
  const unsubscribe = onAbort(signal, abandon);
  try {
    return await Promise.race([
      transport.call(address, method, request, timeoutMs),
      abandoned.promise,
    ]);
  } finally {
    cancel();
    unsubscribe();
  }
}

function ringOf({ source }: ListContext): Ring {
  return known(source.current, "the ring that the call has waited for");
}

/** Groups slots by their owner's address. A slot without an owner is left for a retry: the ring may be stale. */
function byOwner(ring: Ring, slots: Iterable<number>): Map<string, number[]> {
  const addresses = new Map(membersOf(ring).map(({ ref, address }) => [keyOf(ref), address]));
  const found = new Map<string, number[]>();
  for (const slot of slots) {
    const owner = ring.slots[slot]?.owner;
    const address = owner && addresses.get(keyOf(owner));
    if (address === undefined) continue;
    if (!found.has(address)) found.set(address, []);
    found.get(address)!.push(slot);
  }
  return found;
}

/** Sleeps, but ends early when the signal aborts. */
export async function pause(
  { clock, signal }: Pick<ListContext, "clock" | "signal">,
  delayMs: number,
): Promise<void> {
  const { promise, resolve } = deferred();
  const cancels = [clock.after(delayMs, resolve), onAbort(signal, resolve)];
  await promise;
  for (const cancel of cancels) cancel();
}
