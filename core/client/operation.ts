/**
 * An operation, from the call of a program to its answer, and what is known of its outcome meanwhile.
 *
 * A write may have to be sent several times. All its *sendings* carry the same client id and sequence, so at most one of
 * them takes effect. A sending is *unsettled* until an answer to this very sending says that it did nothing. After a lost
 * stream, a passed time limit, OUTCOME_UNKNOWN, UNREACHABLE or INTERNAL it stays unsettled for ever: it may have taken
 * effect, or may still be on its way.
 *
 *   the answer                                      unsettled sendings    what the client does
 *   a result that changed something, of any sending  any                   takes it: it is the write's only result
 *   "nothing changed", of the latest sending        any                   takes it: the owner keeps it for retries
 *   "nothing changed", of an earlier sending        the others            ignores it: a later one may still be executed
 *   WRONG_OWNER, UNAVAILABLE, DAMAGED               the others            sends again: another copy may take over from a
 *                                                                         damaged one
 *   OUTCOME_UNKNOWN, UNREACHABLE,
 *   stream lost, owner changed                      + this one            sends again: the owner tells the result, or
 *                                                                         executes now what it never got
 *   CLIENT_FORGOTTEN, or INVALID since another
 *   process writes under the same client id         0 others              sends under a new client id: nothing was done
 *   the same                                        1 or more others      "outcome-unknown": a new id could repeat it
 *   DISK_FULL, TOO_LARGE, INVALID, REFUSED          0 others              this error: nothing was done
 *   the same                                        1 or more others      "outcome-unknown"
 *   INTERNAL                                        + this one            "outcome-unknown"
 *   time limit, or the client is closed             0                     "unavailable", or "damaged" if that was the
 *                                                                         last answer: nothing was done
 *   the same                                        1 or more             "outcome-unknown"
 *
 * A sending has the retry flag only while another one is unsettled. Without the flag an owner that has
 * forgotten the client may answer CLIENT_FORGOTTEN instead of OUTCOME_UNKNOWN. Then the write can go on. A
 * get has no effect: the client sends it as often as needed, and its outcome is never unknown.
 */

import type { Versioned, WriteOutcome, WriteResult } from "./api.ts";
import { assert } from "../platform/assert.ts";
import { copyOf } from "../platform/bytes.ts";
import { type ErrorCode, KvError } from "../platform/errors.ts";
import { NumberMap } from "../platform/number_map.ts";
import type { RingNode } from "../ring/ring.ts";
import { fnv1a32 } from "../ring/keys.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import {
  type Condition,
  type Operation as WireOperation,
  OperationKind,
  type Reply,
} from "../../proto/gen/kv/v1/kv.ts";

/** Waiting: for a ring, or for a later moment. Queued: at a carrier. Sent: by its carrier, without an answer so far. */
type OperationState = "waiting" | "queued" | "sent" | "done";

/** The connection that an operation was given to. */
export interface Carrier {
  readonly node: RingNode;
}

/** The step after an error reply. "ring": sent again when a newer ring is here. "new-id": under another client id. */
type NextStep = "fail" | "ring" | "backoff" | "new-id";

/** After these errors the same owner, or the next one, may answer otherwise. */
const PASSING: ReadonlySet<ErrorCode> = new Set(["unavailable", "unreachable", "outcome-unknown", "damaged"]);

const PERMANENT = ["forbidden", "invalid", "too-large"] as const;

/** Whether a retry would fail in the same way. */
export function isPermanent(error: unknown): error is KvError & { code: typeof PERMANENT[number] } {
  return error instanceof KvError && PERMANENT.some((code) => code === error.code);
}

/** By `OperationKind`. */
const NAMES: readonly string[] = ["", "get", "put", "delete", "add"];

/** Bytes of a message that an operation takes besides key and value, at most. */
const OVERHEAD_BYTES = 64;

export class Operation {
  /** Counts the operations of a client in the order of their start. */
  number = 0;
  state: OperationState = "waiting";
  /** Defined <=> state is "queued" or "sent". */
  carrier: Carrier | undefined = undefined;
  /** The id of the latest sending on its carrier's stream. */
  sendingId = 0;
  /** Sendings that no answer has settled, see above. Those of gets are not counted. */
  unsettled = 0;
  /** Error replies of the same carrier in a row. After a change of owner it starts anew: the new one may serve soon. */
  failures = 0;
  #refusedBy: Carrier | undefined = undefined;
  /** While waiting: sent again at this time ... */
  resendAtMs = Infinity;
  /** ... or as soon as there is a ring of this version. */
  ringVersionMin = 0;
  /** The last thing that went wrong. */
  lastError: KvError | undefined = undefined;
  readonly hash: number;
  /** 0 for gets. */
  sequence: number;

  constructor(
    readonly kind: OperationKind,
    readonly key: Uint8Array,
    readonly value: Uint8Array,
    readonly condition: Condition | undefined,
    readonly ttlMs: number,
    readonly timeoutMs: number,
    readonly deadlineMs: number,
    /** Undefined for gets. */
    public ids: WriteIds | undefined,
    readonly resolve: (result: Versioned | WriteResult | undefined) => void,
    readonly reject: (error: KvError) => void,
  ) {
    this.hash = fnv1a32(key);
    this.sequence = ids === undefined ? 0 : ids.take();
  }

  get name(): string {
    return NAMES[this.kind]!;
  }

  get bytes(): number {
    return this.key.length + this.value.length + OVERHEAD_BYTES;
  }

  wait(resendAtMs: number, ringVersionMin: number): void {
    this.state = "waiting";
    this.carrier = undefined;
    this.resendAtMs = resendAtMs;
    this.ringVersionMin = ringVersionMin;
  }

  queueAt(carrier: Carrier): void {
    this.state = "queued";
    this.carrier = carrier;
  }

  /** The next sending, under `sendingId`. From here on it counts as handed to the transport. */
  sending(sendingId: number, nowMs: number): WireOperation {
    assert(this.state === "queued", "an operation is queued before it is sent");
    const retry = this.unsettled > 0;
    this.state = "sent";
    this.sendingId = sendingId;
    if (this.ids !== undefined) this.unsettled++;
    const { kind, key, value, condition, sequence, ttlMs } = this;
    const timeLeftMs = Math.ceil(this.deadlineMs - nowMs);
    return { id: sendingId, kind, key, value, condition, sequence, retry, timeLeftMs, ttlMs };
  }

  /** Takes notice of an error reply to one sending, and tells the step that it calls for. */
  refused(error: KvError): NextStep {
    this.failures = this.carrier === this.#refusedBy ? this.failures + 1 : 1;
    this.#refusedBy = this.carrier;
    this.lastError = error;
    const { code } = error;
    if (this.ids !== undefined && saysNothingWasDone(code)) this.settle();
    if (code === "wrong-owner") return "ring";
    if (PASSING.has(code)) return "backoff";
    const isIdUseless = code === "client-forgotten" || error.fields.clientIdAboveMs !== undefined;
    if (isIdUseless && this.ids !== undefined && this.unsettled === 0) return "new-id";
    return "fail";
  }

  /** The answer to one sending says that it changed nothing. */
  settle(): void {
    assert(this.unsettled > 0, "an answer settles a sending that was unsettled");
    this.unsettled--;
  }

  /** Nothing was done under the present id, and nothing will be: the write goes on under another one. */
  renewId(ids: WriteIds): void {
    this.ids?.finish(this.sequence);
    this.ids = ids;
    this.sequence = ids.take();
  }

  /** It has its answer, or is given up. */
  end(): void {
    this.state = "done";
    this.carrier = undefined;
    this.ids?.finish(this.sequence);
  }

  /** Whether it must be said that the write may have taken effect. */
  get outcomeUnknown(): boolean {
    return this.unsettled > 0;
  }

  /** The error to end with when `cause` leaves nothing more to try. */
  failure(cause: KvError): KvError {
    if (!this.outcomeUnknown) return cause;
    const text = `outcome unknown: the ${this.name} may have taken effect, or still may; ${cause.message}`;
    return new KvError("outcome-unknown", text, cause.fields, { cause });
  }
}

/** Whether an error reply proves that the sending it answers had no effect and never will. */
function saysNothingWasDone(code: ErrorCode): boolean {
  return code !== "outcome-unknown" && code !== "internal" && code !== "unreachable";
}

/** By the number of the wire's `Outcome`. */
const OUTCOMES: readonly (WriteOutcome | undefined)[] = [
  undefined,
  "created",
  "updated",
  "deleted",
  "not-found",
  "condition-failed",
];

/** The reply as the caller gets it. An outcome that only a newer program knows is an error. */
export function answerOf(operation: Operation, reply: Reply): Versioned | WriteResult | undefined | KvError {
  if (reply.error !== undefined) return errorFromDetail(reply.error);
  const { version, epoch, ttlMs } = reply;
  const stay = ttlMs === 0 ? undefined : { ttlMs };
  const found = reply.found ? { value: ownBytes(reply.value), version, ...stay } : undefined;
  if (operation.kind === OperationKind.GET || operation.kind === OperationKind.ADD_NUMBER) return found;
  const outcome = OUTCOMES[reply.outcome];
  if (outcome === undefined) return new KvError("internal", `outcome ${reply.outcome} is not known here`);
  return found === undefined ? { outcome, version, epoch } : { outcome, version, epoch, present: found };
}

/** Whether the answer is that of a write that left everything as it was. */
export function changedNothing(answer: Versioned | WriteResult | undefined): boolean {
  return answer !== undefined && "outcome" in answer &&
    (answer.outcome === "not-found" || answer.outcome === "condition-failed");
}

/** Copies a small value out of its message. As a view, it would keep the whole message in memory. */
function ownBytes(view: Uint8Array): Uint8Array {
  return 2 * view.length >= view.buffer.byteLength ? view : copyOf(view);
}

/**
 * Numbers the writes under a client id. By id and number, servers know a write that is sent again, so it takes effect
 * once.
 */
export class WriteIds {
  #next = 1;
  #lowestUnfinished = 1;
  /** Finished sequences above the lowest unfinished one. */
  readonly #finished = new NumberMap<true>();

  /** `clientId`: 16 bytes, a UUID version 7. */
  constructor(readonly clientId: Uint8Array) {}

  /** The next sequence, from 1; unfinished until {@link finish}. */
  take(): number {
    return this.#next++;
  }

  /** Nobody waits for this write any more; it is never sent again. */
  finish(sequence: number): void {
    if (sequence !== this.#lowestUnfinished) {
      this.#finished.set(sequence, true);
      return;
    }
    this.#lowestUnfinished++;
    while (this.#finished.take(this.#lowestUnfinished)) this.#lowestUnfinished++;
  }

  /** Servers may forget the results of all sequences below. */
  get lowestUnfinished(): number {
    return this.#lowestUnfinished;
  }
}
