/** A consistent snapshot of one slot, for backups. */

import { abortable, deferred } from "./abort.ts";
import type { SavedRow } from "./api.ts";
import { type ListContext, pause } from "./lists.ts";
import { isPermanent } from "./operation.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { UNTAKEN_MAX } from "../platform/limits.ts";
import type { Address } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import { rangeOf } from "../ring/keys.ts";
import { addressOf } from "../ring/ring.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type { ListedEntry, SlotNews, WatchReply } from "../../proto/gen/kv/v1/kv.ts";

/** The snapshot checks this often whether the owner is silent, or has lost the slot. */
const CHECK_PERIOD_MS = 100;
const EMPTY = new Uint8Array(0);
const ALL_KEYS = { ...rangeOf(EMPTY), anyOrder: true, rows: true };

/**
 * Watches the slot until the owner has sent all entries, and all changes made meanwhile. The result is the slot as it
 * was when the last reply left the owner. If the owner changes, the snapshot starts over.
 */
export class Snapshot {
  readonly #found = new Map<string, ListedEntry>();
  #heardMs: number;

  constructor(private readonly context: ListContext, private readonly slot: number) {
    this.#heardMs = context.clock.monotonicMs();
  }

  /** See `Client.snapshot`. */
  async read(): Promise<SavedRow[]> {
    const { random, source, signal, timeoutMs } = this.context;
    await abortable(source.wait(timeoutMs), signal);
    for (let round = 1;; round++) {
      const address = this.#owner;
      const failure = address === undefined ? new Error("it has no owner") : await this.#watch(address);
      if (failure === undefined) break;
      if (isPermanent(failure)) throw failure;
      signal.throwIfAborted();
      if (this.#isSilent) {
        const what = `slot ${this.slot} cannot be read now (${messageOf(failure)}): see kv status`;
        throw new KvError("unavailable", what, { slot: this.slot });
      }
      await Promise.all([source.ask(), pause(this.context, backoffMs(round, random))]);
    }
    return [...this.#found.keys()].sort().map((name) => {
      const { key, value, version, ttlMs, space, type } = this.#found.get(name)!;
      const row = ttlMs === 0 ? { key, value, version } : { key, value, version, ttlMs };
      return space === undefined && type === undefined ? row : { ...row, space, type };
    });
  }

  get #owner(): Address | undefined {
    const ring = this.context.source.current;
    const owner = ring?.slots[this.slot]?.owner;
    return ring && owner && addressOf(ring, owner);
  }

  get #isSilent(): boolean {
    return this.context.clock.monotonicMs() - this.#heardMs >= this.context.timeoutMs;
  }

  /** Resolves with undefined when the snapshot is complete, and otherwise with the reason. */
  async #watch(address: Address): Promise<Error | undefined> {
    const { clock, signal, transport } = this.context;
    const { promise: ended, resolve: end } = deferred<Error | undefined>();
    let isOver = false;
    const message = ({ number, news }: WatchReply) => {
      for (const each of news) {
        if (isOver) return;
        isOver = each.refused !== undefined || this.#take(each);
        if (isOver) end(each.refused && errorFromDetail(each.refused));
      }
      if (number % (UNTAKEN_MAX / 2) === 0) stream.send({ ...ALL_KEYS, places: [], taken: number });
    };
    const closed = (error?: Error) => end(error ?? new Error(`${address} has ended the stream`));
    const stream = transport.stream(address, kv.watch, { message, closed });
    stream.send({ ...ALL_KEYS, places: [{ slot: this.slot, lsn: 0, below: EMPTY, asking: 1 }], taken: 0 });
    const stopChecking = clock.every(CHECK_PERIOD_MS, () => {
      if (this.#owner !== address) end(new Error("it has another owner now"));
      else if (signal.aborted || this.#isSilent) end(new Error(`${address} does not answer`));
    });
    const failure = await ended;
    isOver = true;
    stopChecking();
    stream.cancel();
    return failure;
  }

  /** Returns whether the snapshot is now complete. */
  #take({ changes, stretch }: SlotNews): boolean {
    this.#heardMs = this.context.clock.monotonicMs();
    for (const change of changes) {
      if (change.deleted) this.#found.delete(nameOf(change));
      else this.#found.set(nameOf(change), change);
    }
    if (stretch === undefined) return false;
    // The owner also starts over if its log does not reach back to the previous reply.
    if (readBinary(stretch.from) === readBinary(ALL_KEYS.from)) this.#found.clear();
    for (const entry of stretch.entries) this.#found.set(nameOf(entry), entry);
    return stretch.until.length === 0;
  }
}

/** Names sort by space, then by key. */
function nameOf({ space = 0, key }: ListedEntry): string {
  return String.fromCharCode(space) + readBinary(key);
}
