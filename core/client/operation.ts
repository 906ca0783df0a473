/**
 * An operation from the call to its reply, and what is known of its outcome meanwhile.
 *
 * A write may take several *attempts*. All carry the same client ID and sequence, so at most one takes effect. An
 * attempt is *unsettled* until a reply to this very attempt says that it did nothing. After a lost stream, a timeout,
 * OUTCOME_UNKNOWN, UNREACHABLE or INTERNAL it stays unsettled for ever: it may have taken effect, or may still be in
 * flight.
 *
 *   the reply                                        unsettled attempts    what the client does
 *   a result that changed something, of any attempt  any                   takes it: it is the write's only result
 *   "nothing changed", of the latest attempt         any                   takes it: the owner keeps it for retries
 *   "nothing changed", of an earlier attempt         the others            ignores it: a later one may still be executed
 *   WRONG_OWNER, UNAVAILABLE, DAMAGED                the others            retries: another replica may take over from a
 *                                                                          corrupt one
 *   OUTCOME_UNKNOWN, UNREACHABLE,
 *   stream lost, owner changed                       + this one            retries: the owner returns the result, or now
 *                                                                          executes what it never received
 *   CLIENT_FORGOTTEN, or INVALID because another
 *   process writes under the same client ID          0 others              retries under a new client ID: nothing was done
 *   the same                                         1 or more others      "outcome-unknown": a new ID could repeat it
 *   DISK_FULL, TOO_LARGE, INVALID, REFUSED           0 others              this error: nothing was done
 *   the same                                         1 or more others      "outcome-unknown"
 *   INTERNAL                                         + this one            "outcome-unknown"
 *   timeout, abort, or the client is closed          0                     "unavailable", or "damaged" if that was the
 *                                                                          last reply: nothing was done
 *   the same                                         1 or more             "outcome-unknown"
 *
 * An attempt has the retry flag only while another one is unsettled. Without the flag, an owner that has forgotten the
 * client may reply CLIENT_FORGOTTEN instead of OUTCOME_UNKNOWN, which lets the write proceed. A get has no effect: the
 * client retries it as often as needed, and its outcome is never unknown.
 */

import type { Versioned, WriteOutcome, WriteResult } from "./api.ts";
import { assert } from "../platform/assert.ts";
import { copyOf } from "../platform/bytes.ts";
import { type ErrorCode, KvError } from "../platform/errors.ts";
import type { KeyLayout } from "../platform/limits.ts";
import { NumberMap } from "../platform/number_map.ts";
import { slotOfBytes } from "../ring/keys.ts";
import type { RingNode } from "../ring/ring.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import {
  type Condition,
  type Operation as WireOperation,
  OperationKind,
  Outcome,
  type Reply,
  TxnReply,
} from "../../proto/gen/kv/v1/kv.ts";

/**
 * The result of an operation: a value or undefined for a get, a `WriteResult` for a write, and a `TxnReply` for a
 * transaction's request.
 */
export type Answer = Versioned | WriteResult | TxnReply | undefined;

/**
 * The state of an operation. "waiting": for a ring, or for the end of a backoff. "queued": at a connection. "sent":
 * without a reply so far.
 */
type OperationState = "waiting" | "queued" | "sent" | "done";

/** The connection that an operation was given to. */
export interface Carrier {
  readonly node: RingNode;
}

/** The step after an error reply. "ring": retry when a newer ring has arrived. "new-id": retry under another client ID. */
type NextStep = "fail" | "ring" | "backoff" | "new-id";

/** After these errors a retry may succeed, at the same owner or the next. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  "unavailable",
  "unreachable",
  "outcome-unknown",
  "damaged",
]);

const PERMANENT = ["forbidden", "invalid", "too-large"] as const;

/** Whether the error is one that a retry would meet again. */
export function isPermanent(error: unknown): error is KvError & { code: typeof PERMANENT[number] } {
  return error instanceof KvError && PERMANENT.some((code) => code === error.code);
}

/** The names of operations in messages, indexed by `OperationKind`. */
const NAMES: readonly string[] = [
  "",
  "get",
  "put",
  "delete",
  "add",
  "transaction",
  "transaction",
  "expire",
  "put",
  "opening of the session",
  "renewal of the session",
  "close of the session",
];

/** The most bytes that an operation adds to a message beside its key and value. */
const OVERHEAD_BYTES = 64;

export class Operation {
  /** The operation's number within its client, in the order of starting. */
  number = 0;
  state: OperationState = "waiting";
  /**
   * The connection at which the operation is queued or in flight. It is defined exactly if the state is "queued" or
   * "sent".
   */
  carrier: Carrier | undefined = undefined;
  /** The ID under which the operation was last sent on its connection. The reply repeats it. */
  attemptId = 0;
  /** When the operation was last sent, by the monotonic clock. */
  sentMs = 0;
  /** The number of operations that were in flight on its connection then. */
  sentBehind = 0;
  /** The number of attempts that may have taken effect: no reply has said that they did nothing. Always 0 for a get. */
  unsettled = 0;
  /**
   * The number of consecutive error replies from the same node, which sets the backoff. A new owner restarts it: it may
   * be about to serve.
   */
  failures = 0;
  #refusedBy: Carrier | undefined = undefined;
  /** The time at which a waiting operation is retried at the latest. */
  resendAtMs = Infinity;
  /** A waiting operation is retried as soon as the ring has at least this version. */
  ringVersionMin = 0;
  /** The most recent error. */
  lastError: KvError | undefined = undefined;
  /** The cached slot of the operation's key, or -1 until {@link slotIn} is called. */
  #slot = -1;
  #layout: KeyLayout | undefined = undefined;
  /** The write's sequence number under its client ID, or 0 for a get. */
  sequence: number;
  /** Whether this is a put that takes or renews a lock, or queues for one. */
  isLock = false;
  /** The ID of the session's row that the operation is about, or to which a put attaches its key. */
  session: Uint8Array | undefined = undefined;
  /** The key's database. */
  db = 0;

  constructor(
    readonly kind: OperationKind,
    readonly key: Uint8Array,
    readonly value: Uint8Array,
    readonly condition: Condition | undefined,
    readonly ttlMs: number,
    readonly timeoutMs: number,
    readonly deadlineMs: number,
    /** The source of the write's client ID and sequence number, or undefined for a get. */
    public ids: WriteIds | undefined,
    readonly resolve: (result: Answer) => void,
    readonly reject: (error: KvError) => void,
  ) {
    this.sequence = ids === undefined ? 0 : ids.take();
  }

  /**
   * Returns the slot of the operation's key, under the cluster's rule for mapping keys to slots. The result is cached.
   */
  slotIn(layout: KeyLayout): number {
    if (layout !== this.#layout) this.#slot = slotOfBytes(layout, this.key);
    this.#layout = layout;
    return this.#slot;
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

  /** Returns the message that sends this operation, for the first time or as a retry, and sets its state to "sent". */
  attempt(attemptId: number, nowMs: number): WireOperation {
    assert(this.state === "queued", "an operation is queued before it is sent");
    const retry = this.unsettled > 0;
    this.state = "sent";
    this.attemptId = attemptId;
    this.sentMs = nowMs;
    if (this.ids !== undefined) this.unsettled++;
    const { kind, key, value, condition, sequence, ttlMs, session } = this;
    const timeLeftMs = Math.ceil(this.deadlineMs - nowMs);
    const isLock = condition === undefined || ttlMs === 0 ? undefined : this.isLock;
    const db = this.db === 0 ? undefined : this.db;
    return {
      id: attemptId,
      kind,
      key,
      value,
      condition,
      sequence,
      retry,
      timeLeftMs,
      ttlMs,
      isLock,
      db,
      session,
    };
  }

  /** Records an error reply to one attempt, and returns the next step. */
  refused(error: KvError): NextStep {
    this.failures = this.carrier === this.#refusedBy ? this.failures + 1 : 1;
    this.#refusedBy = this.carrier;
    this.lastError = error;
    const { code } = error;
    if (this.ids !== undefined && saysNothingWasDone(code)) this.settle();
    if (code === "wrong-owner") return "ring";
    if (TRANSIENT.has(code)) return "backoff";
    const isIdUseless = code === "client-forgotten" || error.fields.clientIdAboveMs !== undefined;
    if (isIdUseless && this.ids !== undefined && this.unsettled === 0) return "new-id";
    return "fail";
  }

  /**
   * Notes that the reply to one attempt says that it changed nothing, so that this attempt no longer makes the write's
   * outcome unknown.
   */
  settle(): void {
    assert(this.unsettled > 0, "a reply settles an attempt that was unsettled");
    this.unsettled--;
  }

  /**
   * Gives the write a new client ID and sequence number. The caller must be sure that no attempt under the old ones has
   * taken effect, or still can.
   */
  renewId(ids: WriteIds): void {
    this.ids?.finish(this.sequence);
    this.ids = ids;
    this.sequence = ids.take();
  }

  /** Marks the operation as done, after its result or its failure. */
  end(): void {
    this.state = "done";
    this.carrier = undefined;
    this.ids?.finish(this.sequence);
  }

  /** Whether the write may have taken effect. */
  get outcomeUnknown(): boolean {
    return this.unsettled > 0;
  }

  /**
   * Returns the error with which the operation fails after `cause`: "outcome-unknown" if it is a write that may have
   * taken effect, and otherwise `cause` itself.
   */
  failure(cause: KvError): KvError {
    if (!this.outcomeUnknown) return cause;
    const text = `outcome unknown: the ${this.name} may have taken effect, or still may; ${cause.message}`;
    return new KvError("outcome-unknown", text, cause.fields, { cause });
  }
}

/** Whether an error reply proves that the attempt it answers had no effect and never will. */
function saysNothingWasDone(code: ErrorCode): boolean {
  return code !== "outcome-unknown" && code !== "internal" && code !== "unreachable";
}

/** The outcomes of writes, indexed by the wire's `Outcome`. */
const OUTCOMES: readonly (WriteOutcome | undefined)[] = [
  undefined,
  "created",
  "updated",
  "deleted",
  "not-found",
  "condition-failed",
];

/**
 * Converts a node's reply into the operation's result, or into an error. A write outcome that only a newer release
 * knows becomes an error.
 */
export function answerOf(operation: Operation, reply: Reply): Answer | KvError {
  if (reply.error !== undefined) return errorFromDetail(reply.error);
  if (operation.kind === OperationKind.TRANSACTION || operation.kind === OperationKind.READ_TRANSACTION) {
    return TxnReply.decode(ownBytes(reply.value));
  }
  const { version, epoch, ttlMs } = reply;
  const found = reply.found ? versioned(ownBytes(reply.value), version, ttlMs) : undefined;
  if (operation.kind === OperationKind.GET || operation.kind === OperationKind.ADD_NUMBER) return found;
  const outcome = OUTCOMES[reply.outcome];
  if (outcome === undefined) {
    return new KvError("internal", `outcome ${reply.outcome} is unknown to this client: upgrade it`);
  }
  return found === undefined ? { outcome, version, epoch } : { outcome, version, epoch, present: found };
}

/** Builds the result of a read from a value, its version and its TTL. A `ttlMs` of 0 means that it has no TTL. */
export function versioned(value: Uint8Array, version: number, ttlMs: number): Versioned {
  return ttlMs === 0 ? { value, version } : { value, version, ttlMs };
}

/** Whether the reply is that of a write that left everything as it was. */
export function changedNothing(operation: Operation, { outcome }: Reply): boolean {
  return operation.ids !== undefined &&
    (outcome === Outcome.NOT_FOUND || outcome === Outcome.CONDITION_FAILED);
}

/** Copies a small value out of its message. As a view, it would keep the whole message in memory. */
function ownBytes(view: Uint8Array): Uint8Array {
  return 2 * view.length >= view.buffer.byteLength ? view : copyOf(view);
}

/** The sequence numbers of the writes under one client ID. Servers deduplicate retries by ID and sequence. */
export class WriteIds {
  #next = 1;
  #lowestUnfinished = 1;
  /** The sequence numbers of the writes that have ended while an earlier write has not. */
  readonly #finished = new NumberMap<true>();

  /** Starts the numbering for `clientId`, a UUID of version 7 in 16 bytes. */
  constructor(readonly clientId: Uint8Array) {}

  /** Returns the next sequence number, starting at 1. It counts as unfinished until {@link finish}. */
  take(): number {
    return this.#next++;
  }

  /** Records that the write with this sequence number has ended, and is never retried. */
  finish(sequence: number): void {
    if (sequence !== this.#lowestUnfinished) {
      this.#finished.set(sequence, true);
      return;
    }
    this.#lowestUnfinished++;
    while (this.#finished.take(this.#lowestUnfinished)) this.#lowestUnfinished++;
  }

  /** The lowest sequence number of a write that has not ended. Servers may forget the results of all lower ones. */
  get lowestUnfinished(): number {
    return this.#lowestUnfinished;
  }
}
