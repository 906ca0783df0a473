/** Tells the owners what is tracked, and notices when the changes of a slot may no longer arrive. */

import { bytesFromBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { Cancel, Clock } from "../../platform/ports.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import type { Done } from "../backend.ts";
import { refusal, tryAgain } from "../errors.ts";
import type { OnResponse, Upstream } from "../upstream.ts";
import type { Upstreams } from "../upstreams.ts";
import type { Track, TrackedKey } from "../../../proto/gen/kv/v1/redis.ts";

const CHECK_PERIOD_MS = 500;
/**
 * The router stops relying on a slot's invalidations if its owner has confirmed no check that was sent within this
 * time.
 */
const UNCONFIRMED_MS_MAX = 3000;
const REQUEST_BYTES = 256 << 10;
/** The most bytes that encoding one key, prefix or slot adds to a tracking request, beside its name. */
const ITEM_BYTES = 24;

export interface CoverageListener {
  hasKeysIn(slot: number): boolean;
  /** Reports that changes in these slots may have been missed. Their owners no longer count as tracking their keys. */
  lost(slots: ReadonlySet<number>): void;
  /**
   * Reports that an owner has begun to send the invalidations of some slot. Changes in that slot before now may have
   * been missed.
   */
  gained(): void;
}

/** A cover: the router's reliance on one owner, and one stream to it, for the invalidations of a slot. */
interface Cover {
  readonly slot: number;
  readonly upstream: Upstream | undefined;
  unsent: TrackedKey[];
  /**
   * When the router sent its last answered check that the owner still reports changes of tracked keys. Before the first
   * answer, it is when the cover began.
   */
  confirmedMs: number;
  /** The version of the router's BCAST prefixes that the owner has last confirmed, or -1 if it has confirmed none. */
  confirmedVersion: number;
  check: "due" | "sent" | "answered";
}

/**
 * Tells the owners which keys and BCAST prefixes clients cache, and checks periodically that they still report changes.
 * It covers the slots of the tracked keys, and all slots while there are prefixes. Without keys or prefixes it runs no
 * timer.
 */
export class Coverage {
  readonly #covers = new Map<number, Cover>();
  /** The slots, each with its owner, for which changes of the tracked keys or a check wait to be sent. */
  readonly #due = new Set<Cover>();
  #prefixes: Uint8Array[] = [];
  #version = 0;
  /** The version of the BCAST prefixes that each open upstream was last sent. */
  readonly #sentVersions = new Map<Upstream, number>();
  readonly #waiting = new Set<{ readonly version: number; readonly finish: Done<undefined> }>();
  #losses: number;
  #stopChecks: Cancel | undefined;
  #isScheduled = false;
  #isClosed = false;

  constructor(
    private readonly upstreams: Upstreams,
    private readonly clock: Clock,
    private readonly listener: CoverageListener,
  ) {
    this.#losses = upstreams.losses;
    upstreams.onBroke((broken) => {
      this.#sentVersions.delete(broken);
      this.#lose(({ upstream }) => upstream === broken);
    });
    upstreams.onInvalidation((from, { lostSlot }) => {
      if (lostSlot !== undefined) this.#lose(({ slot, upstream }) => slot === lostSlot && upstream === from);
    });
    upstreams.onRing(() => {
      const hasLostData = this.#losses !== upstreams.losses;
      this.#losses = upstreams.losses;
      this.#lose(({ slot, upstream }) => hasLostData || upstream !== upstreams.ownerOf(slot));
    });
  }

  /**
   * Asks the key's owner to report its first change after `position`. Without a position, it tells the owner that the
   * key is no longer tracked.
   */
  report(slot: number, key: string, db = 0, position?: number): void {
    if (this.#isClosed) return;
    const cover = this.#coverOf(slot);
    cover.unsent.push({ db, key: bytesFromBinary(key), position });
    this.#wake(cover);
  }

  setPrefixes(prefixes: Iterable<string>): void {
    this.#prefixes = [...prefixes].map(bytesFromBinary);
    this.#version++;
    for (const upstream of [...this.#sentVersions.keys()]) this.#sendPrefixes(upstream);
    this.#coverAll();
  }

  /** Calls `done` when all owners have confirmed the current BCAST prefixes, or with an error after the timeout. */
  confirm(done: Done<undefined>): void {
    const { upstreams } = this;
    const version = this.#version;
    const finish: Done<undefined> = (error) => {
      this.#waiting.delete(waiter);
      cancel();
      done(error);
    };
    const waiter = { version, finish };
    const cancel = this.clock.after(upstreams.timeoutMs, () => {
      const slot = this.#covers.values().find(({ confirmedVersion }) => confirmedVersion < version)?.slot;
      const error = upstreams.refusal(slot);
      const reason = "its owner does not serve it";
      finish(error === undefined ? tryAgain(upstreams.trouble(slot, reason)) : refusal(error));
    });
    this.#waiting.add(waiter);
    for (const cover of this.#covers.values()) if (cover.confirmedVersion < version) this.#checkSoon(cover);
    this.#finishConfirmed();
  }

  close(): void {
    this.#isClosed = true;
    this.#lose(() => true);
    for (const { finish } of this.#waiting) finish(tryAgain("the front end is stopping"));
    this.#stopChecks?.();
  }

  #coverOf(slot: number): Cover {
    let cover = this.#covers.get(slot);
    if (cover !== undefined) return cover;
    const upstream = this.upstreams.ownerOf(slot);
    const confirmedMs = this.clock.monotonicMs();
    cover = { slot, upstream, unsent: [], confirmedMs, confirmedVersion: -1, check: "due" };
    this.#covers.set(slot, cover);
    this.#stopChecks ??= this.clock.every(CHECK_PERIOD_MS, () => this.#tick());
    this.#wake(cover);
    return cover;
  }

  #coverAll(): void {
    if (this.#prefixes.length === 0 || this.#isClosed) return;
    for (let slot = 0; slot < this.upstreams.slotCount; slot++) this.#coverOf(slot);
  }

  #tick(): void {
    const nowMs = this.clock.monotonicMs();
    this.#lose(({ confirmedMs }) => nowMs - confirmedMs > UNCONFIRMED_MS_MAX);
    for (const cover of this.#covers.values()) {
      if (this.#prefixes.length === 0 && !this.listener.hasKeysIn(cover.slot)) this.#end(cover);
      else if (cover.check !== "sent") this.#checkSoon(cover);
    }
    if (this.#covers.size > 0) return;
    this.#stopChecks?.();
    this.#stopChecks = undefined;
  }

  #lose(isLost: (cover: Cover) => boolean): void {
    const lost = [...this.#covers.values()].filter(isLost);
    if (lost.length > 0) this.listener.lost(new Set(lost.map(({ slot }) => slot)));
    for (const cover of lost) this.#end(cover);
    this.#coverAll();
  }

  /**
   * Stops relying on an owner for a slot's invalidations, and sends it the unsent changes to the set of tracked keys.
   * The node would otherwise track a dropped key until it loses its slot, or the stream ends.
   */
  #end(cover: Cover): void {
    this.#covers.delete(cover.slot);
    this.#due.delete(cover);
    if (cover.upstream?.isOpen) this.#sendKeys(cover.upstream, [cover]);
  }

  #checkSoon(cover: Cover): void {
    cover.check = "due";
    this.#wake(cover);
  }

  #wake(cover: Cover): void {
    this.#due.add(cover);
    if (!this.#isScheduled) inMicrotask(this.#flush);
    this.#isScheduled = true;
  }

  readonly #flush = (): void => {
    this.#isScheduled = false;
    for (const [upstream, covers] of Map.groupBy(this.#due, ({ upstream }) => upstream)) {
      if (upstream === undefined || this.upstreams.ready(covers[0]!.slot, this.#flush) !== upstream) continue;
      for (const cover of covers) this.#due.delete(cover);
      // A check vouches for what was sent before it.
      this.#sendKeys(upstream, covers);
      if (this.#prefixes.length > 0) this.#sendPrefixes(upstream);
      this.#sendCheck(upstream, covers.filter(({ check }) => check === "due"));
    }
  };

  #sendKeys(upstream: Upstream, covers: readonly Cover[]): void {
    const all = covers.flatMap(({ unsent }) => unsent.splice(0));
    for (let from = 0, to = 0; from < all.length; from = to) {
      let bytes = 0;
      while (to < all.length && bytes < REQUEST_BYTES) bytes += all[to++]!.key.length + ITEM_BYTES;
      request(upstream, { keys: all.slice(from, to) }, bytes, (response) => {
        if (response instanceof KvError) this.#lose((cover) => covers.includes(cover));
      });
    }
  }

  /**
   * Sends the current prefixes, unless the node has them. A refusal is ignored, since such a node fails the checks too.
   */
  #sendPrefixes(upstream: Upstream): void {
    if (!upstream.isOpen || this.#sentVersions.get(upstream) === this.#version) return;
    const prefixes = this.#prefixes;
    const bytes = prefixes.reduce((sum, { length }) => sum + length + ITEM_BYTES, 0);
    if (prefixes.length === 0) this.#sentVersions.delete(upstream);
    else this.#sentVersions.set(upstream, this.#version);
    request(upstream, { prefixes: { prefixes } }, bytes, () => {});
  }

  #sendCheck(upstream: Upstream, covers: readonly Cover[]): void {
    if (covers.length === 0) return;
    const sentMs = this.clock.monotonicMs();
    const version = this.#version;
    for (const cover of covers) cover.check = "sent";
    request(upstream, { slots: covers.map(({ slot }) => slot) }, ITEM_BYTES * covers.length, (response) => {
      const served = new Set(
        !(response instanceof KvError) && response.$case === "served" ? response.served.slots : [],
      );
      let hasGained = false;
      for (const cover of covers) {
        if (cover.check === "sent") cover.check = "answered";
        if (!served.has(cover.slot)) continue;
        hasGained ||= cover.confirmedVersion < 0;
        cover.confirmedMs = sentMs;
        cover.confirmedVersion = version;
      }
      if (hasGained) this.listener.gained();
      this.#finishConfirmed();
    });
  }

  #finishConfirmed(): void {
    if (this.#waiting.size === 0 || this.#covers.size === 0) return;
    const least = Math.min(...this.#covers.values().map(({ confirmedVersion }) => confirmedVersion));
    for (const { version, finish } of this.#waiting) if (version <= least) finish(undefined);
  }
}

function request(upstream: Upstream, fields: Partial<Track>, bytes: number, done: OnResponse): void {
  upstream.request({ $case: "track", track: { keys: [], slots: [], ...fields } }, bytes, undefined, done);
}
