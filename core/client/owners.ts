/** Asks the owners of slots, and follows the ring while they change. */

import { abortable, abortedError, onAbort } from "./abort.ts";
import { databaseObstacle } from "./level.ts";
import { isPermanent } from "./operation.ts";
import type { RingSource } from "./ring_source.ts";
import { known } from "../platform/assert.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Method, World } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import { ownerAddress, type Ring, slotRuns } from "../ring/ring.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import type { ErrorDetail } from "../../proto/gen/kv/v1/kv.ts";

export interface CallContext extends Pick<World, "clock" | "random" | "transport"> {
  readonly source: RingSource;
  /** The client's database. Default: 0. */
  readonly db?: number;
  /** The timeout of the call. For a list, it applies to each page. */
  readonly timeoutMs: number;
  /** Aborts with a `KvError` when the client is closed, or when the call is aborted. */
  readonly signal: AbortSignal;
}

/** While an owner has not replied, the client checks this often whether the ring has replaced it. */
const OWNER_CHECK_MS = 500;

/** When a call that begins now times out. */
export function deadlineOf({ clock, timeoutMs }: CallContext): number {
  return clock.monotonicMs() + timeoutMs;
}

/**
 * Resolves with the newest ring that the client knows. If it has none yet, it waits for the first, until the call times
 * out or is aborted.
 */
export async function waitForRing({ source, timeoutMs, signal, db = 0 }: CallContext): Promise<Ring> {
  const ring = await abortable(source.wait(timeoutMs), signal);
  const obstacle = databaseObstacle(ring, db);
  if (obstacle !== undefined) throw obstacle;
  return ring;
}

/** An owner's reply. It covers all slots that were asked for, except those in `refused`. */
type OwnerReply = object & { readonly refused?: readonly ErrorDetail[] };

/** A node's reply, and the slots that it covers. */
interface Part<R> {
  readonly slots: readonly number[];
  readonly reply: R;
}

/**
 * Asks the owners until one reply covers each slot. A refused slot may have moved, so each retry follows the newest ring.
 * If the deadline passes first, `failure` names the missing slots.
 */
export async function askOwners<Q, R extends OwnerReply>(
  context: CallContext,
  method: Method<Q, R>,
  requestFor: (slots: number[]) => NoInfer<Q>,
  slots: readonly number[],
  deadlineMs: number,
  isFinal: (error: unknown) => boolean = isPermanent,
): Promise<{ readonly parts: readonly Part<R>[]; readonly failure: KvError | undefined }> {
  const { clock, random, source, signal } = context;
  const remainingMs = () => deadlineMs - clock.monotonicMs();
  const parts: Part<R>[] = [];
  const missing = new Set(slots);
  /** The latest error of each slot for which no owner has replied yet. */
  const reasons = new Map<number | undefined, KvError>();
  const ask = async (address: string, slots: number[]) => {
    try {
      const timeoutMs = Math.max(1, Math.ceil(remainingMs()));
      const reply = await callOwner(context, address, slots, method, requestFor(slots), timeoutMs);
      const refused = new Set(reply.refused?.map(({ slot }) => slot));
      const covered = slots.filter((slot) => !refused.has(slot));
      for (const detail of reply.refused ?? []) reasons.set(detail.slot, errorFromDetail(detail));
      for (const slot of covered) missing.delete(slot);
      if (covered.length > 0) parts.push({ slots: covered, reply });
    } catch (cause) {
      if (isFinal(cause)) throw cause;
      const error = cause instanceof KvError
        ? cause
        : new UnreachableError(`${address} does not answer (${messageOf(cause)})`, { cause });
      // A large command is at work in that slot.
      if (error.code === "overloaded" && error.fields.slot !== undefined) deadlineMs = deadlineOf(context);
      // An attempt that the deadline cut short says less than an earlier refusal.
      for (const slot of slots) if (remainingMs() > 0 || !reasons.has(slot)) reasons.set(slot, error);
    }
  };
  for (let failures = 1; !signal.aborted; failures++) {
    const before = missing.size;
    const formerDeadlineMs = deadlineMs;
    await Promise.all([...byOwner(ringOf(context), missing)].map((each) => ask(...each)));
    if (missing.size === 0) return { parts, failure: undefined };
    if (missing.size < before || deadlineMs > formerDeadlineMs) failures = 1;
    void source.ask();
    if (remainingMs() > 0) await pause(context, Math.min(backoffMs(failures, random), remainingMs()));
    if (remainingMs() <= 0 && !signal.aborted) return { parts, failure: timeoutError([...missing], reasons) };
  }
  throw abortedError(signal);
}

/**
 * Sends one request to the owner of `slots[0]`, for the leading run of `slots` that this node owns. Rejects with
 * `unavailable` at the timeout.
 */
export async function askFirstOwner<Q, R extends OwnerReply>(
  context: CallContext,
  method: Method<Q, R>,
  requestFor: (slots: number[]) => NoInfer<Q>,
  slots: readonly number[],
): Promise<R> {
  const first = known(slots[0], "the first slot");
  const request = () => {
    const ring = ringOf(context);
    const address = ownerAddress(ring, first);
    const end = slots.findIndex((slot) => ownerAddress(ring, slot) !== address);
    return requestFor(slots.slice(0, end < 0 ? undefined : end));
  };
  const { parts, failure } = await askOwners(context, method, request, [first], deadlineOf(context));
  if (failure !== undefined) throw new KvError("unavailable", failure.message, {}, { cause: failure });
  return parts[0]!.reply;
}

/** The progress of a pass over slots: the slots that are left, and the position in the first of them. */
export interface SlotCursor {
  slots: readonly number[];
  position: number;
}

/**
 * Works through the slots in `all`, in parallel for each owner. It calls `step` with a cursor over one owner's slots
 * until `step` has removed them all from it. If one step fails, all stop.
 */
export async function atEveryOwner(
  ring: Ring,
  step: (cursor: SlotCursor) => Promise<void>,
  all: readonly number[] = [...ring.slots.keys()],
): Promise<void> {
  const failures: unknown[] = [];
  const unowned = all.filter((slot) => ownerAddress(ring, slot) === undefined);
  await Promise.all([...byOwner(ring, all).values(), unowned].map(async (slots) => {
    const cursor = { slots, position: 0 };
    while (cursor.slots.length > 0 && failures.length === 0) {
      await step(cursor).catch((error) => failures.push(error));
    }
  }));
  if (failures.length > 0) throw failures[0];
}

function timeoutError(missing: number[], reasons: ReadonlyMap<number | undefined, KvError>): KvError {
  const reason = missing.map((slot) => reasons.get(slot)).find((each) => each !== undefined);
  const why = reason?.message ?? "they have no owner yet, see kv status";
  // A wrong owner is a matter of routing, which callers never see.
  const code = reason === undefined || reason.code === "wrong-owner" ? "unavailable" : reason.code;
  return new KvError(code, `slots ${slotRuns(missing)} could not be read: ${why}`, {}, { cause: reason });
}

/**
 * Calls one owner. It stops waiting when the signal aborts, or when the ring gives one of the slots to another node:
 * otherwise a frozen owner would use up the whole timeout, although its successor could reply.
 */
async function callOwner<Q, R>(
  context: CallContext,
  address: string,
  slots: readonly number[],
  method: Method<Q, R>,
  request: Q,
  timeoutMs: number,
): Promise<R> {
  const { clock, signal, source, transport } = context;
  const abandoned = Promise.withResolvers<never>();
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

function ringOf({ source }: CallContext): Ring {
  return known(source.current, "the ring that the call has waited for");
}

/** Groups slots by their owner's address. A slot without an owner is left for a retry: the ring may be stale. */
function byOwner(ring: Ring, slots: Iterable<number>): Map<string, number[]> {
  const found = new Map<string, number[]>();
  for (const slot of slots) {
    const address = ownerAddress(ring, slot);
    if (address === undefined) continue;
    if (!found.has(address)) found.set(address, []);
    found.get(address)!.push(slot);
  }
  return found;
}

/** Sleeps, but ends early when the signal aborts. */
export async function pause(
  { clock, signal }: Pick<CallContext, "clock" | "signal">,
  delayMs: number,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const cancels = [clock.after(delayMs, resolve), onAbort(signal, resolve)];
  await promise;
  for (const cancel of cancels) cancel();
}
