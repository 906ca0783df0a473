/**
 * A session: keys that live as long as their program.
 *
 * The session opens a row in a slot before its first put there, and renews all its rows together, so that they share
 * messages and fsyncs. It is lost as a whole as soon as one row may expire. `node/sessions.ts` has the servers' side.
 */

import { abortable, Scope } from "./abort.ts";
import type { CallOptions, Key, Session, Value, WriteOptions, WriteResult } from "./api.ts";
import { bytesOf, checkSizes } from "./arguments.ts";
import { Lease } from "./lease.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { type KeyLayout, SESSION_ID_BYTES } from "../platform/limits.ts";
import type { World } from "../platform/ports.ts";
import { slotOfBytes } from "../ring/keys.ts";
import { OperationKind } from "../../proto/gen/kv/v1/kv.ts";

const DEFAULT_TTL_MS = 10_000;
/**
 * An owner needs a moment to find an expired row and to delete its keys. So that they are gone within the session's TTL,
 * its rows get a TTL that is shorter by this share, but by at most `ms`.
 */
const DELETION_MARGIN = { share: 0.2, ms: 300 };

/** The operations that sessions are built from. */
export interface SessionStore {
  /** A put that attaches its key to the row `id`. */
  put(id: Uint8Array, key: Uint8Array, value: Uint8Array, options: WriteOptions): Promise<WriteResult>;
  /** Opens, renews or closes a row. */
  send(
    kind: OperationKind,
    row: Pick<SessionRow, "id" | "key">,
    options: CallOptions & { readonly ttlMs?: number },
  ): Promise<WriteResult>;
  /** Checks the timeout of a call, and returns it or the client's default. */
  timeoutOf(options: CallOptions): number;
}

export interface SessionContext extends Pick<World, "clock" | "random" | "log"> {
  readonly store: SessionStore;
  readonly layout: KeyLayout;
  /** Aborts when the client is closed. */
  readonly closing: AbortSignal;
}

/** The session's row in one slot. */
interface SessionRow {
  /** Random, and never opened again. So a request that comes late cannot revive a row that has had keys. */
  readonly id: Uint8Array;
  /** The first key that was put into the slot. It routes the row's requests, which need the right to write it. */
  readonly key: Uint8Array;
  /** When the last acknowledged renewal was issued: the row's TTL may have begun then. */
  renewedMs: number;
}

export class ClientSession implements Session {
  readonly lost: AbortSignal;
  /** The TTL of the rows. */
  readonly #ttlMs: number;
  readonly #lease: Lease;
  /** The time from which the lease runs. No row has an earlier `renewedMs`. */
  #startMs = 0;
  /** The open rows, by slot. */
  readonly #rows = new Map<number, SessionRow>();
  /** The attempts to open a row, by slot. No slot is in both maps. */
  readonly #openings = new Map<number, Promise<void>>();
  #closed: Promise<void> | undefined;

  constructor(private readonly context: SessionContext, ttlMs = DEFAULT_TTL_MS) {
    this.#ttlMs = Math.ceil(ttlMs - Math.min(DELETION_MARGIN.share * ttlMs, DELETION_MARGIN.ms));
    this.#lease = new Lease(context, "the session", this.#ttlMs, () => this.#renew());
    this.lost = this.#lease.lost;
    this.#extend();
  }

  async put(name: Key, content: Value, options: WriteOptions = {}): Promise<WriteResult> {
    const { clock, layout, store } = this.context;
    const key = bytesOf(name);
    const value = bytesOf(content);
    checkSizes(key, value);
    const slot = slotOfBytes(layout, key);
    let timeoutMs = store.timeoutOf(options);
    if (!this.#rows.has(slot)) {
      const deadlineMs = clock.monotonicMs() + timeoutMs;
      await this.#untilOpen(slot, key, deadlineMs, options.signal);
      timeoutMs = Math.max(1, deadlineMs - clock.monotonicMs());
    }
    this.#lease.ended.throwIfAborted();
    return await store.put(this.#rows.get(slot)!.id, key, value, { ...options, timeoutMs });
  }

  close(): Promise<void> {
    this.#lease.end(new KvError("refused", "the session is closed: open another one"));
    return this.#closed ??= this.#closeRows();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Waits until the slot has a row. The puts of a slot share one attempt to open it. If that was another put's and fails,
   * this one tries itself, since the cause may have been the other's key or timeout.
   */
  async #untilOpen(slot: number, key: Uint8Array, deadlineMs: number, signal?: AbortSignal): Promise<void> {
    const { clock } = this.context;
    const scope = new Scope(this.#lease.ended, signal);
    try {
      while (!this.#rows.has(slot)) {
        scope.signal.throwIfAborted();
        const leftMs = deadlineMs - clock.monotonicMs();
        if (leftMs <= 0) throw notOpened(slot);
        const others = this.#openings.get(slot);
        if (others === undefined) {
          const own = this.#open(slot, key, leftMs).finally(() => this.#openings.delete(slot));
          this.#openings.set(slot, own);
          await abortable(own, scope.signal);
        } else {
          const cancel = clock.after(leftMs, () => scope.abort(notOpened(slot)));
          await abortable(others, scope.signal).then(cancel, cancel);
        }
      }
    } finally {
      scope.close();
    }
  }

  /** Tries to open a row. A row that is not taken has no keys, and expires. */
  async #open(slot: number, key: Uint8Array, timeoutMs: number): Promise<void> {
    const { clock, random, store } = this.context;
    const row = { id: random.bytes(SESSION_ID_BYTES), key, renewedMs: clock.monotonicMs() };
    const options = { ttlMs: this.#ttlMs, timeoutMs, signal: this.#lease.ended };
    const { outcome } = await store.send(OperationKind.OPEN_SESSION, row, options).catch((error) => {
      // Only the row is in doubt: the caller's put has not been sent.
      const isInDoubt = error instanceof KvError && error.code === "outcome-unknown";
      throw isInDoubt && error.cause instanceof KvError ? error.cause : error;
    });
    // After a long wait, as for a failover, the row might expire before its first renewal, and take the session along.
    if (outcome === "not-found" || clock.monotonicMs() - row.renewedMs > this.#ttlMs / 2) return;
    this.#rows.set(slot, row);
    if (row.renewedMs < this.#startMs) this.#extend();
  }

  async #renew(): Promise<void> {
    const { clock, store } = this.context;
    const startMs = clock.monotonicMs();
    const options = { ttlMs: this.#ttlMs, timeoutMs: this.#ttlMs, signal: this.#lease.ended };
    await Promise.all(Array.from(this.#rows, async ([slot, row]) => {
      const { outcome } = await store.send(OperationKind.RENEW_SESSION, row, options);
      if (outcome === "not-found") this.#lease.lose(`it has expired in slot ${slot}`);
      else row.renewedMs = Math.max(row.renewedMs, startMs);
    }));
    this.#extend();
  }

  #extend(): void {
    const renewals = Array.from(this.#rows.values(), ({ renewedMs }) => renewedMs);
    this.#startMs = Math.min(this.context.clock.monotonicMs(), ...renewals);
    this.#lease.extend(this.#startMs);
  }

  async #closeRows(): Promise<void> {
    const { closing, log, store } = this.context;
    const close = (row: SessionRow) => store.send(OperationKind.CLOSE_SESSION, row, {});
    const results = await Promise.allSettled(Array.from(this.#rows.values(), close));
    const failure = results.find((result) => result.status === "rejected");
    if (failure === undefined || closing.aborted) return;
    const fields = { error: messageOf(failure.reason) };
    log("warn", "could not close a session; its keys may stay until its TTL expires", fields);
  }
}

function notOpened(slot: number): KvError {
  const why = `slot ${slot} has not opened the session in time: see kv status, or choose a longer TTL`;
  return new KvError("unavailable", `${why}. Nothing was done`, { slot });
}
