/** The calls about search indexes. Their contents are opaque here: `router/search.ts` makes and reads them. */

import { abortable } from "./abort.ts";
import { isPermanent } from "./operation.ts";
import { askFirstOwner, askOwners, type CallContext, deadlineOf, pause, waitForRing } from "./owners.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { backoffMs } from "../platform/system.ts";
import { slotOfKey } from "../ring/keys.ts";
import { databases } from "../rpc/messages.ts";
import type { CursorReply, CursorRequest, SearchReply } from "../../proto/gen/kv/v1/databases.ts";

/**
 * The factor by which the timeout of a query of a search index exceeds the client's usual one, as that of a long
 * command does.
 */
const TIMEOUT_FACTOR = 6;
/** No other node can stand in for the one that keeps a cursor, so retries only bridge a broken connection. */
const CURSOR_ATTEMPTS = 3;

/** Returns the value of the row `key`, which defines the search indexes. It is empty if there are none. */
export async function indexes(context: CallContext, key: string): Promise<Uint8Array> {
  const ring = await waitForRing(context);
  const slot = slotOfKey(ring.settings, key);
  return (await askFirstOwner(context, databases.indexes, () => ({}), [slot])).catalog;
}

/**
 * Asks the owners of all slots a question about a search index, and returns their answers in the order of their slots.
 * A long answer comes in several pieces.
 */
export async function search(call: CallContext, question: string): Promise<Uint8Array[]> {
  const context = { ...call, timeoutMs: TIMEOUT_FACTOR * call.timeoutMs };
  const deadlineMs = deadlineOf(context);
  const all = [...(await waitForRing(context)).slots.keys()];
  const request = (slots: number[]) => ({ slots, question, ticket: 0 });
  const { parts, failure } = await askOwners(context, databases.search, request, all, deadlineMs);
  // A search changes nothing, so it can always be repeated.
  const isUnknown = failure?.code === "outcome-unknown" || failure?.code === "unreachable";
  if (isUnknown) throw new KvError("unavailable", failure.message);
  if (failure !== undefined) throw failure;
  const inOrder = parts.toSorted((a, b) => a.slots[0]! - b.slots[0]!);
  const answers = inOrder.map(({ slots, reply }) => wholeAnswer(context, slots[0]!, reply));
  return (await Promise.all(answers)).flat();
}

/**
 * Returns a node's whole answer to a search request. A long one takes several replies, so it fetches those after
 * `first`.
 */
async function wholeAnswer(context: CallContext, slot: number, first: SearchReply): Promise<Uint8Array[]> {
  const pieces = [first.answer];
  for (let { ticket } = first; ticket !== 0;) {
    const reply = await askFirstOwner(
      context,
      databases.search,
      (slots) => ({ slots, question: "", ticket }),
      [slot],
    );
    pieces.push(reply.answer);
    ticket = reply.ticket;
  }
  return pieces;
}

/** Sends a request about a cursor to one node. Rejects with `unavailable` if that does not answer. */
export async function cursor(
  context: CallContext,
  address: string,
  request: CursorRequest,
): Promise<CursorReply> {
  const { clock, random, signal, transport } = context;
  const deadlineMs = deadlineOf(context);
  for (let attempt = 1;; attempt++) {
    try {
      const timeoutMs = Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs()));
      return await abortable(transport.call(address, databases.cursor, request, timeoutMs), signal);
    } catch (cause) {
      const isFull = cause instanceof KvError && cause.code === "disk-full";
      if (signal.aborted || isFull || isPermanent(cause)) throw cause;
      if (attempt === CURSOR_ATTEMPTS || clock.monotonicMs() >= deadlineMs) {
        throw new KvError("unavailable", `${address} does not answer (${messageOf(cause)})`, {}, { cause });
      }
      await pause(context, backoffMs(attempt, random));
    }
  }
}
