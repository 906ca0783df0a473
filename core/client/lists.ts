/** Keys in the order of their bytes, from all nodes that own some of them. */

import type { Listed } from "./api.ts";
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
  /** The call fails when nothing has come for so long. */
  readonly timeoutMs: number;
  /** Aborted when the client is closed. */
  readonly signal: AbortSignal;
}

/** Slots that one node listed together, and how far. */
interface Cursor {
  readonly slots: readonly number[];
  /** Listed, and not given to the caller yet. */
  readonly entries: readonly Listed[];
  /** Their keys from here on are not known yet; undefined: all are. */
  readonly next: Uint8Array | undefined;
}

interface ListWish {
  readonly limit: number;
  readonly keysOnly: boolean;
  /** Go on without the slots that cannot be read, and throw at the end. */
  readonly partial: boolean;
}

/** See `Client.list`. Whoever has given all that was told must tell more before the next key of all can be known. */
export async function* list(context: ListContext, range: Range, wish: ListWish): AsyncGenerator<Listed> {
  const ring = await context.source.wait(context.timeoutMs);
  let cursors: Cursor[] = [{ slots: [...ring.slots.keys()], entries: [], next: range.from }];
  let failure: KvError | undefined;
  for (let left = wish.limit; left > 0;) {
    const known = cursors.filter(({ entries, next }) => entries.length > 0 || next === undefined);
    const unknown = cursors.filter((each) => !known.includes(each));
    const share = left === Infinity ? 0 : Math.ceil(1.5 * left / Math.max(ring.nodes.length, 1)) + 2;
    const request = { until: range.until, limit: share, keysOnly: wish.keysOnly };
    const pages = await Promise.all(unknown.map((cursor) => nextPages(context, cursor, request)));
    failure ??= pages.find((page) => page.failure !== undefined)?.failure;
    if (failure !== undefined && !wish.partial) throw failure;
    cursors = [...known, ...pages.flatMap((page) => page.cursors)];
    const [end] = cursors.flatMap(({ next }) => next ?? []).sort(Buffer.compare);
    const isDue = ({ key }: Listed) => end === undefined || Buffer.compare(key, end) < 0;
    const due = cursors.flatMap(({ entries }) => entries.filter(isDue));
    cursors = cursors.map((each) => ({ ...each, entries: each.entries.filter((entry) => !isDue(entry)) }));
    yield* due.sort((a, b) => Buffer.compare(a.key, b.key)).slice(0, left);
    left -= due.length;
    if (end === undefined) break;
  }
  if (failure !== undefined) throw failure;
}

/** A cursor for each node that goes on with some of its slots. */
async function nextPages(
  context: ListContext,
  { slots, next }: Cursor,
  request: Omit<ListRequest, "slots" | "from">,
): Promise<{ readonly cursors: Cursor[]; readonly failure: KvError | undefined }> {
  const from = known(next, "where the next page begins");
  const { parts, failure } = await askOwners(context, kv.list, { ...request, from }, slots);
  const cursors = parts.map(({ slots, reply: { entries, next } }) => {
    const listed = entries.map(({ key, value, version, ttlMs }) =>
      ttlMs === 0 ? { key, value, version } : { key, value, version, ttlMs }
    );
    return { slots, entries: listed, next: next.length === 0 ? undefined : next };
  });
  return { cursors, failure };
}

/** See `Client.count`. */
export async function count(context: ListContext, range: Range): Promise<number> {
  const ring = await context.source.wait(context.timeoutMs);
  const request = { ...range, limit: 0, keysOnly: true };
  const { parts, failure } = await askOwners(context, kv.count, request, [...ring.slots.keys()]);
  if (failure !== undefined) throw failure;
  return parts.reduce((sum, { reply }) => sum + reply.keys, 0);
}

/** The answer of a node for these slots. */
interface Part<R> {
  readonly slots: readonly number[];
  readonly reply: R;
}

/**
 * Asks the owners of the slots, until each slot was told of once. Who refuses one may have handed it over: the newest ring
 * says who is asked next. `failure`: there was no progress for too long, and the others are missing.
 */
async function askOwners<R extends { readonly refused: readonly ErrorDetail[] }>(
  context: ListContext,
  method: Method<ListRequest, R>,
  request: Omit<ListRequest, "slots">,
  slots: readonly number[],
): Promise<{ readonly parts: readonly Part<R>[]; readonly failure: KvError | undefined }> {
  const { clock, random, source, timeoutMs, signal } = context;
  const parts: Part<R>[] = [];
  const missing = new Set(slots);
  let progressMs = clock.monotonicMs();
  for (let round = 1;; round++) {
    let failure: KvError | undefined;
    const ring = await source.wait(timeoutMs);
    await Promise.all([...byOwner(ring, missing)].map(async ([address, slots]) => {
      try {
        const reply = await context.transport.call(address, method, { ...request, slots }, timeoutMs);
        const refused = new Map(reply.refused.map((detail) => [detail.slot, detail]));
        const told = slots.filter((slot) => !refused.has(slot));
        for (const detail of refused.values()) failure ??= errorFromDetail(detail);
        for (const slot of told) missing.delete(slot);
        if (told.length === 0) return;
        parts.push({ slots: told, reply });
        progressMs = clock.monotonicMs();
      } catch (error) {
        failure ??= error instanceof KvError
          ? error
          : new UnreachableError(`${address} does not answer (${messageOf(error)})`, { cause: error });
      }
    }));
    if (missing.size === 0) return { parts, failure: undefined };
    if (signal.aborted) throw new KvError("unavailable", "the client was closed");
    if (clock.monotonicMs() - progressMs >= timeoutMs) {
      const what = `slots ${slotRuns([...missing])} could not be read`;
      const why = failure?.message ?? "they have no owner yet, see kv status";
      return { parts, failure: new KvError(failure?.code ?? "unavailable", `${what}: ${why}`) };
    }
    await Promise.all([source.ask(), pause(context, backoffMs(round, random))]);
  }
}

/** By address: the slots that the ring gives to the process there. Without an owner a slot waits: the ring may be old. */
function byOwner(ring: Ring, slots: ReadonlySet<number>): Map<string, number[]> {
  const addresses = new Map(membersOf(ring).map(({ ref, address }) => [keyOf(ref), address]));
  const found = new Map<string, number[]>();
  for (const slot of slots) {
    const { owner } = ring.slots[slot]!;
    const address = owner && addresses.get(keyOf(owner));
    if (address !== undefined) found.set(address, [...found.get(address) ?? [], slot]);
  }
  return found;
}

/** Ends early when the client is closed. */
export function pause({ clock, signal }: ListContext, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      cancel();
      signal.removeEventListener("abort", done);
      resolve();
    };
    const cancel = clock.after(delayMs, done);
    signal.addEventListener("abort", done);
    if (signal.aborted) done();
  });
}
