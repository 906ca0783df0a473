/**
 * Programs that keep a copy of all keys by `resumeWatch`, as the package's README shows it, and stop at any event.
 *
 * At `ready` a copy must have the true state. So it joins the history as a read of every key, which lasts from the
 * start of the watch until then. A change that some earlier cursor has passed shows as a stale read.
 */

import { type Answer, answerOfGet } from "../../../core/check/history.ts";
import { KvError as PackageError } from "../../../core/client/package/errors.ts";
import type { ConnectedKv } from "../../../core/client/package/kv.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import type { History } from "../history.ts";
import type { Actor } from "./actor.ts";

/** A watch that is not ready after this time is given up. */
const READY_MS_MAX = 3000;
/** The share of the events after which the program stops, as if it had crashed. */
const CRASH_SHARE = 0.03;

type WatchEvent = ReturnType<ConnectedKv["resumeWatch"]> extends AsyncIterable<infer T> ? T : never;

/** What one client has stored. It survives the client's restarts. */
class Copy {
  cursor = "";
  readonly entries = new Map<string, { readonly value: Uint8Array; readonly version: number }>();

  apply(event: WatchEvent): void {
    if (event.type === "reset") {
      this.cursor = "";
      this.entries.clear();
    }
    if (event.type === "put") {
      this.entries.set(event.entry.key, { value: event.entry.bytes, version: event.entry.version });
    }
    if (event.type === "delete") this.entries.delete(event.key);
    if (event.type === "cursor") this.cursor = event.cursor;
  }
}

export class Copies {
  /** By the name of the client. */
  readonly #copies = new Map<string, Copy>();

  constructor(private readonly history: History) {}

  /** Resumes the client's copy, and follows the keys for a moment. A client makes one such call at a time. */
  async resume(by: Actor, kv: ConnectedKv): Promise<void> {
    const { name, random, workload, world: { clock } } = by;
    const copy = this.#copies.get(name) ?? new Copy();
    this.#copies.set(name, copy);
    const reads = workload.plan.keys.map((key) => ({
      key,
      operation: this.history.begin(key, { kind: "get" }, `${name} resumes a watch`),
    }));
    const endReads = (answerOf: (key: string) => Answer) => {
      for (const { key, operation } of reads.splice(0)) this.history.end(key, operation, answerOf(key));
    };
    const stop = new AbortController();
    clock.after(READY_MS_MAX, () => stop.abort());
    try {
      for await (const event of kv.resumeWatch({ prefix: "key" }, copy.cursor, { signal: stop.signal })) {
        copy.apply(event);
        if (event.type === "ready") {
          endReads((key) => answerOfGet(copy.entries.get(key)));
          clock.after(random.exponential(100), () => stop.abort());
        }
        if (random.chance(CRASH_SHARE)) break;
        if (random.chance(0.1)) await clock.sleep(random.below(50));
      }
    } catch (error) {
      if (!(error instanceof PackageError) || error.code === "invalid") {
        workload.violated(`a resumed watch has failed: ${messageOf(error)}`);
      }
    }
    endReads(() => ({ kind: "failed" }));
  }
}
