/**
 * Finds a cut of a multi-slot cluster: one position in each slot's log, such that the cluster was in that state at some
 * moment, with each transaction whole. A single slot needs no hold: see `node/stream_cut.ts`.
 *
 * 1. Each owner holds its writes, and replies when its log has committed and its outboxes are delivered.
 * 2. When all have replied, each notes its positions.
 * 3. When all have replied again, each releases its writes. It returns the positions if it has held them until then.
 *
 * So during the second round all slots stood still at once. A held slot still takes write-backs: in the first round
 * those of slower owners, and in the third those of new transactions at owners that were released sooner.
 */

import type { Cut, LogPosition } from "../api.ts";
import type { CallContext } from "../owners.ts";
import { KvError } from "../../platform/errors.ts";
import type { Address } from "../../platform/ports.ts";
import { OUTAGE_MS, SKEW_MS } from "../../platform/timing.ts";
import { ownerAddress, type Ring } from "../../ring/ring.ts";
import { databases } from "../../rpc/messages.ts";

/** The timeout of a call that makes an owner hold its writes for a cut exceeds the hold's duration by this much. */
const SLACK_MS = 1000;

/**
 * Makes one attempt to find a cut, by having the owners in `ring` hold their writes for up to `holdMs`. `isPatient`
 * tells them that the client will try again, so a large command that is in the way need not make later ones wait.
 */
export async function findCut(
  { clock, random, transport }: Pick<CallContext, "clock" | "random" | "transport">,
  ring: Ring,
  holdMs: number,
  isPatient: boolean,
): Promise<Cut> {
  const nodes = new Map<Address, number[]>();
  for (const slot of ring.slots.keys()) {
    const address = ownerAddress(ring, slot);
    if (address === undefined) throw new KvError("unavailable", `slot ${slot} has no owner`, { slot });
    nodes.set(address, [...nodes.get(address) ?? [], slot]);
  }
  const id = Math.floor(random.number() * Number.MAX_SAFE_INTEGER);
  const hold = ([address, slots]: [Address, number[]]) =>
    transport.call(address, databases.hold, { id, slots, holdMs, isPatient }, holdMs + SLACK_MS);
  const note = (address: Address) => transport.call(address, databases.noteCut, { id }, SLACK_MS);
  const startMs = clock.monotonicMs();
  const positions: LogPosition[] = [];
  const aheadMs: number[] = [];
  let time = { atMs: 0, skewMs: 0 };
  let keys = 0;
  const seals = new Set<number | undefined>();
  const release = async ([address, slots]: [Address, number[]], timeoutMs: number) => {
    const askedMs = clock.wallMs();
    const reply = await transport.call(address, databases.release, { id }, timeoutMs);
    const { wallMs } = reply;
    if (wallMs === undefined) throw new KvError("internal", `${address} has not told the time of the cut`);
    const skewMs = skewOf(wallMs, askedMs, clock.wallMs());
    if (slots.includes(0)) time = { atMs: wallMs, skewMs };
    for (const [i, slot] of slots.entries()) {
      if (reply.epochs[i] !== ring.slots[slot]!.epoch) {
        throw new KvError("unavailable", `slot ${slot} has another owner now`, { slot });
      }
      const atCut = reply.slots[i]!;
      positions[slot] = { lsn: reply.lsns[i]!, term: atCut.term };
      seals.add(atCut.seal);
      keys += atCut.keys;
      aheadMs[slot] = skewMs + reply.offsetsMs[i]!;
    }
  };
  try {
    await Promise.all([...nodes].map(hold));
    // A single owner releases all its slots in one turn.
    if (nodes.size > 1) await Promise.all([...nodes.keys()].map(note));
  } catch (error) {
    await Promise.allSettled([...nodes].map((node) => release(node, SLACK_MS)));
    throw error;
  }
  // Writes go on by now. But an owner without a lease replies only after a round trip to its slowest follower.
  await Promise.all([...nodes].map((node) => release(node, OUTAGE_MS)));
  const seal = seals.size === 1 ? [...seals][0] : undefined;
  return { positions, aheadMs, ...time, keys, seal, heldMs: clock.monotonicMs() - startMs };
}

/**
 * Returns how far a node's wall clock is ahead of this machine's. The node's showed `nodeMs` during a call that lasted
 * from `askedMs` to `repliedMs` here. If the two clocks may agree it returns 0, so a key keeps its exact Unix expiry
 * time. Otherwise it compares with `askedMs`: the node replies promptly, but this process may be stalled for long
 * before it reads the reply.
 */
export function skewOf(nodeMs: number, askedMs: number, repliedMs: number): number {
  const mayAgree = askedMs - SKEW_MS <= nodeMs && nodeMs <= repliedMs + SKEW_MS;
  return mayAgree ? 0 : Math.ceil(nodeMs - askedMs);
}
