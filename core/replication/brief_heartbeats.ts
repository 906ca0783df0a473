/** The heartbeats that only confirm reads. They cost both ends little, since they renew no lease and report nothing. */

import type { Cancel, Clock } from "../platform/ports.ts";
import type { ConfirmationTiming } from "./confirmation_timing.ts";
import type { Ownership } from "./ownership.ts";
import type { Progress } from "./progress.ts";
import type { Heartbeat, HeartbeatReply } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * A heartbeat follows the one before after this time for each that is in flight, unless their replies come sooner. So on
 * a fast network the reads of a busy node share few, and on a slow one no read waits for two round trips.
 */
const GAP_MS = 1;

/** The replicas of one follower, by slot. */
type Copies = ReadonlyMap<number, Progress>;

/** Returns the in-sync replicas at whose owners a reply to a client waits for this follower's confirmation. */
export function unconfirmedOf(copies: Copies): Progress[] {
  const unconfirmed: Progress[] = [];
  for (const copy of copies.values()) {
    if (copy.confirmedAsks < copy.owner.asks && copy.counts) unconfirmed.push(copy);
  }
  return unconfirmed;
}

/** A heartbeat in flight. */
interface Sent {
  readonly number: number;
  readonly sentMs: number;
  /** The replicas that it names. */
  readonly copies: readonly Progress[];
  /** For each of them, its owner's `asks` when the heartbeat was sent. */
  readonly asks: readonly number[];
}

interface BriefParts {
  readonly clock: Clock;
  readonly ownership: Pick<Ownership, "heard">;
  /** Has {@link BriefHeartbeats.next} called again. */
  readonly timing: Pick<ConfirmationTiming, "again">;
}

/** The brief heartbeats on the stream to one follower. */
export class BriefHeartbeats {
  /** The heartbeats in flight, oldest first, which is the order of their replies. */
  readonly #sent: Sent[] = [];
  #cancelGap: Cancel | undefined;

  constructor(private readonly parts: BriefParts, private readonly copies: Copies) {}

  /** Returns a heartbeat with this new number, to be sent at once. It is undefined if none is needed, or due yet. */
  next(number: number): Heartbeat | undefined {
    const copies = unconfirmedOf(this.copies).filter(({ briefAsks, owner }) => briefAsks < owner.asks);
    if (copies.length === 0) return undefined;
    const sentMs = this.parts.clock.monotonicMs();
    const dueMs = (this.#sent.at(-1)?.sentMs ?? -Infinity) + GAP_MS * this.#sent.length;
    if (sentMs < dueMs) return void this.#retryAfter(dueMs - sentMs);
    for (const copy of copies) copy.briefAsks = copy.owner.asks;
    this.#sent.push({ number, sentMs, copies, asks: copies.map(({ briefAsks }) => briefAsks) });
    return {
      number,
      slots: copies.map(({ slot }) => slot),
      epochs: copies.map(({ owner }) => owner.epoch),
      committedLsns: [],
      transfer: undefined,
      clocksMs: [],
      offsetsMs: [],
      isBrief: true,
    };
  }

  #retryAfter(delayMs: number): void {
    this.#cancelGap ??= this.parts.clock.after(delayMs, () => {
      this.#cancelGap = undefined;
      this.parts.timing.again();
    });
  }

  /** Handles the reply if it is to a brief heartbeat, and returns how many reads that covered. Otherwise undefined. */
  take({ number, refusedSlots, refusedEpochs }: HeartbeatReply): number | undefined {
    if (this.#sent[0]?.number !== number) return undefined;
    const { copies, asks } = this.#sent.shift()!;
    let reads = 0;
    for (let i = 0; i < copies.length; i++) {
      const copy = copies[i]!;
      reads += Math.max(0, asks[i]! - copy.confirmedAsks);
      const refusal = refusedSlots.indexOf(copy.slot);
      if (refusal >= 0) this.parts.ownership.heard(copy.slot, refusedEpochs[refusal]!);
      else copy.owner.confirmedBy(copy, asks[i]!);
    }
    return reads;
  }

  /** Forgets the heartbeats in flight, because their stream has ended. The next one begins with a whole heartbeat. */
  forget(): void {
    this.#sent.length = 0;
    this.#cancelGap?.();
    this.#cancelGap = undefined;
  }
}
