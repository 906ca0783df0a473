/** The heartbeats that only confirm reads. They cost both ends little, since they renew no lease and report nothing. */

import type { Ownership } from "./ownership.ts";
import type { Progress } from "./progress.ts";
import type { Heartbeat, HeartbeatReply } from "../../proto/gen/kv/v1/cluster.ts";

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

/** The brief heartbeats on the stream to one follower. At most one is in flight. */
export class BriefHeartbeats {
  /** The heartbeat in flight: its number, the replicas that it names, and each owner's `asks` when it was sent. */
  #sent: { readonly number: number; readonly copies: Progress[]; readonly asks: number[] } | undefined;

  constructor(private readonly copies: Copies, private readonly ownership: Pick<Ownership, "heard">) {}

  /** Returns a heartbeat with this new number, to be sent at once. It is undefined if one is in flight, or none is due. */
  next(number: number): Heartbeat | undefined {
    if (this.#sent !== undefined) return undefined;
    const copies = unconfirmedOf(this.copies);
    if (copies.length === 0) return undefined;
    this.#sent = { number, copies, asks: copies.map(({ owner }) => owner.asks) };
    const slots = copies.map(({ slot }) => slot);
    const epochs = copies.map(({ owner }) => owner.epoch);
    return {
      number,
      slots,
      epochs,
      committedLsns: [],
      transfer: undefined,
      clocksMs: [],
      offsetsMs: [],
      isBrief: true,
    };
  }

  /** Handles the reply if it is to the heartbeat in flight, and returns whether it was. */
  take({ number, refusedSlots, refusedEpochs }: HeartbeatReply): boolean {
    if (this.#sent?.number !== number) return false;
    const { copies, asks } = this.#sent;
    this.#sent = undefined;
    for (const [i, copy] of copies.entries()) {
      const refusal = refusedSlots.indexOf(copy.slot);
      if (refusal >= 0) this.ownership.heard(copy.slot, refusedEpochs[refusal]!);
      else copy.owner.confirmedBy(copy, asks[i]!);
    }
    return true;
  }

  /** Forgets the heartbeat in flight, because its stream has broken. */
  forget(): void {
    this.#sent = undefined;
  }
}
