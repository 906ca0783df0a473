/** Writes to many keys. They are not atomic, so a failure reports how far they got. */

import { onAbort } from "./abort.ts";
import type { Listed, WriteResult } from "./api.ts";
import { KvError } from "../platform/errors.ts";
import type { Cancel, Clock } from "../platform/ports.ts";

/** `deleteAll` deletes this many keys at a time. More deletes in flight would only wait for each other. */
const BATCH_KEYS = 256;
/** After an abort, the deletes in flight get this long to be acknowledged, so that the count is exact. */
const ABORT_GRACE_MS = 500;

/** A call that writes many keys failed after some of its writes took effect, or may have. */
export class PartialFailure extends KvError {
  constructor(
    /** The number of writes that are known to have taken effect. */
    readonly count: number,
    /** The error that stopped the call. */
    readonly failure: KvError,
    message: string,
  ) {
    super("outcome-unknown", message, failure.fields, { cause: failure });
  }
}

/** Counts the writes of one call by their outcome. */
class Tally {
  applied = 0;
  #unknown = 0;

  /** Waits for all writes, and then rejects if one of them failed. */
  async add(writes: readonly Promise<WriteResult>[]): Promise<WriteResult[]> {
    for (const each of await Promise.allSettled(writes)) {
      if (each.status === "rejected") {
        if (each.reason instanceof KvError && each.reason.code === "outcome-unknown") this.#unknown++;
      } else if (each.value.outcome !== "not-found" && each.value.outcome !== "condition-failed") {
        this.applied++;
      }
    }
    return await Promise.all(writes);
  }

  /**
   * Returns the error for the whole call: a `PartialFailure` if a write has or may have taken effect, and otherwise
   * `error` itself.
   */
  failure(error: unknown, verb: "deleting" | "writing"): unknown {
    if (!(error instanceof KvError) || this.applied + this.#unknown === 0) return error;
    const keys = `${this.applied} ${this.applied === 1 ? "key" : "keys"}`;
    const more = this.#unknown === 0 ? "" : ` and possibly ${this.#unknown} more`;
    return new PartialFailure(this.applied, error, `stopped after ${verb} ${keys}${more}: ${error.message}`);
  }
}

/**
 * Waits for concurrent puts or deletes. Rejects with a `PartialFailure` if one failed and others may have been
 * written.
 */
export async function writeAll(
  writes: readonly Promise<WriteResult>[],
  verb: "deleting" | "writing",
): Promise<WriteResult[]> {
  const tally = new Tally();
  try {
    return await tally.add(writes);
  } catch (error) {
    throw tally.failure(error, verb);
  }
}

/**
 * Deletes the listed keys in batches for `Client.deleteAll`, and returns their number. No batch starts after `signal`
 * has aborted.
 */
export async function deleteAll(
  entries: AsyncIterable<Listed>,
  deleteKey: (key: Uint8Array, signal: AbortSignal) => Promise<WriteResult>,
  clock: Clock,
  signal: AbortSignal,
): Promise<number> {
  const tally = new Tally();
  const inFlight = new AbortController();
  let cancelGrace: Cancel = () => {};
  const unsubscribe = onAbort(signal, () => {
    cancelGrace = clock.after(ABORT_GRACE_MS, () => inFlight.abort());
  });
  const batch: Uint8Array[] = [];
  const flush = () => {
    signal.throwIfAborted();
    return tally.add(batch.splice(0).map((key) => deleteKey(key, inFlight.signal)));
  };
  try {
    for await (const { key } of entries) {
      if (batch.push(key) === BATCH_KEYS) await flush();
    }
    await flush();
    return tally.applied;
  } catch (error) {
    throw tally.failure(error, "deleting");
  } finally {
    unsubscribe();
    cancelGrace();
  }
}
