/** A waiting master's failure detector for the master that holds the lock. */

import { NodeWatch, type NodeWatchOptions } from "./node_watch.ts";
import { answerOf } from "./view.ts";
import type { RingKeeper } from "../cluster/rings.ts";
import type { LockHolder } from "../coordination/lock.ts";
import { isAbsence } from "../platform/errors.ts";
import { AdaptiveTimeout } from "../platform/own_time.ts";
import type { Address, Cancel } from "../platform/ports.ts";
import { routing } from "../rpc/messages.ts";

const PING_PERIOD_MS = 250;
/** A waiting master takes the active one for failed after this much silence, if that used to reply quickly. */
const SILENCE_MS = 400;
/** The time that is added to the timer for the active master's silence, because a timer may fire a little early. */
const TIMER_SLACK_MS = 5;
/** The active master may be silent for this many times as long as its last reply took, however long that is. */
const ROUND_TRIPS = 3;
/** The timeout of a ping to the active master. It is long, because a late reply still shows how busy that master is. */
const LATE_REPLY_MS = 5000;

interface HolderWatchOptions extends NodeWatchOptions {
  readonly rings: RingKeeper;
  /**
   * Called when the active master replies late or may have to be deposed, and later whenever an input of this master's
   * decisions changes.
   */
  readonly changed: () => void;
}

/** What a waiting master knows of the holder of the lock `master`. Times are `OwnTime`. */
interface Watched {
  readonly holder: LockHolder;
  hasReplied: boolean;
  /** How long the last ping that got a reply took. */
  roundTripMs: number;
  isAsking: boolean;
  /** When the first ping since the holder's last reply was sent. */
  silentSinceMs: number | undefined;
  /** Whether the last ping found no listener at the holder's address. */
  isGone: boolean;
}

/** The inspections of the nodes that a waiting master begins when the active master fails. */
interface Inspecting {
  readonly nodes: NodeWatch;
  /** Whether every node has replied, or has missed its deadline. */
  isComplete: boolean;
}

/**
 * Pings the holder of the lock `master`, so that a waiting master need not wait for a dead holder's session to expire.
 *
 * Only a holder that has replied before can fail. So two masters that cannot reach each other do not take the lock from
 * each other in turns: the first takes it once, and the second never hears from the first.
 */
export class HolderWatch {
  /**
   * The adaptive timeout for each master, by address. A master that was slow to reply when it was last active is likely
   * to be slow again.
   */
  readonly #patience = new Map<Address, AdaptiveTimeout>();
  #watched: Watched | undefined;
  #stopTicking: Cancel | undefined;
  /** The inspections of the nodes, which run only while the holder has failed. */
  #inspecting: Inspecting | undefined;
  #wasReplyLate = false;

  constructor(private readonly options: HolderWatchOptions) {}

  /**
   * The active master, if it should be deposed: its process has ended, or it is silent while writes wait for it to
   * remove a silent replica. Otherwise its silence delays nothing, and it has until its session expires.
   */
  get toDepose(): LockHolder | undefined {
    if (!this.#hasFailed()) return undefined;
    return this.#watched?.isGone || this.#isReplicaSilent() ? this.#watched?.holder : undefined;
  }

  /** Whether nothing listens at the holder's address. */
  get isHolderGone(): boolean {
    return this.#watched?.isGone === true;
  }

  /**
   * Whether the last reply of any holder came so late that this master's own machine may be slow. It stays true when
   * that holder fails, which is when it matters.
   */
  get wasReplyLate(): boolean {
    return this.#wasReplyLate;
  }

  get isHolderWell(): boolean {
    return this.#watched?.hasReplied === true && !this.#hasFailed();
  }

  /**
   * Ends the watch, because this master has got the lock `master`, and returns a failure detector for the nodes. If the
   * former master has failed, the detector has run since then, so the first write of the ring need not wait for a node
   * that died with it.
   */
  succeed(): NodeWatch {
    const nodes = this.#inspecting?.nodes ?? new NodeWatch(this.options);
    this.#inspecting = undefined;
    this.follow(undefined);
    return nodes;
  }

  /** Watches this holder from now on; undefined stops the watch. */
  follow(holder: LockHolder | undefined): void {
    if (holder?.path === this.#watched?.holder.path) return;
    this.#stopTicking?.();
    this.#stopTicking = undefined;
    this.#watched = holder &&
      { holder, hasReplied: false, roundTripMs: 0, isAsking: false, silentSinceMs: undefined, isGone: false };
    this.#review();
    if (holder === undefined) return;
    this.#stopTicking = this.options.clock.every(PING_PERIOD_MS, () => this.#tick());
    this.#tick();
  }

  #tick(): void {
    if (this.#watched?.isAsking === false) void this.#ping(this.#watched);
    this.#review();
  }

  async #ping(watched: Watched): Promise<void> {
    const { clock, transport, time } = this.options;
    const askedMs = time.nowMs();
    const sinceMs = watched.silentSinceMs ??= askedMs;
    const cancelLook = clock.after(SILENCE_MS + TIMER_SLACK_MS, () => this.#review());
    watched.isAsking = true;
    try {
      await transport.call(watched.holder.data, routing.ping, {}, LATE_REPLY_MS);
      this.#patienceWith(watched.holder).answered(time.nowMs() - sinceMs, time.nowMs());
      watched.hasReplied = true;
      watched.roundTripMs = time.nowMs() - askedMs;
      watched.silentSinceMs = undefined;
      watched.isGone = false;
      this.#wasReplyLate = watched.roundTripMs >= SILENCE_MS;
      if (this.#wasReplyLate) this.options.changed();
    } catch (error) {
      watched.isGone = isAbsence(error);
    }
    cancelLook();
    watched.isAsking = false;
    this.#review();
  }

  #patienceWith({ data: address }: LockHolder): AdaptiveTimeout {
    const patience = this.#patience.get(address) ?? new AdaptiveTimeout();
    this.#patience.set(address, patience);
    return patience;
  }

  #hasFailed(): boolean {
    const watched = this.#watched;
    if (!watched?.hasReplied || watched.silentSinceMs === undefined) return false;
    const nowMs = this.options.time.nowMs();
    const patienceMs = this.#patienceWith(watched.holder).ms(SILENCE_MS, nowMs);
    const allowedMs = Math.max(patienceMs, ROUND_TRIPS * watched.roundTripMs);
    return watched.isGone || nowMs - watched.silentSinceMs >= allowedMs;
  }

  #isReplicaSilent(): boolean {
    if (!this.#inspecting?.isComplete) return false;
    const known = this.#inspecting.nodes.known();
    const slots = this.options.rings.ring?.slots ?? [];
    return slots.some(({ isr }) => isr.some((ref) => answerOf(known, ref) === undefined));
  }

  /** Starts to inspect the nodes if the active master has failed, and stops that if it is back. */
  #review(): void {
    if (!this.#hasFailed()) {
      this.#inspecting?.nodes.stop();
      this.#inspecting = undefined;
    } else if (this.#inspecting === undefined) void this.#inspectNodes();
  }

  async #inspectNodes(): Promise<void> {
    const { rings: { ring }, changed } = this.options;
    const inspecting: Inspecting = { nodes: new NodeWatch(this.options), isComplete: false };
    this.#inspecting = inspecting;
    if (ring !== undefined) inspecting.nodes.follow(ring, []);
    changed();
    await inspecting.nodes.askAll();
    inspecting.isComplete = true;
    changed();
  }
}
