/** Records the most nodes that have run at one time, from which the number of replicas that a write needs follows. */

import { candidates } from "./members.ts";
import { answerOf, type Inspections, type RingChange, type View } from "./view.ts";
import { isNewPeak, stayingMembersOf } from "../ring/node_count.ts";
import type { NodeRef } from "../ring/ring.ts";

/** The members to inspect, if they and the nodes that wait to join may be more than have ever run at one time. */
export function toAskForPeak(view: View): NodeRef[] {
  const { data, standbys } = candidates(view);
  const living = stayingMembersOf(view.ring).map(({ ref }) => ref).filter(({ id }) => !view.lost.has(id));
  return isNewPeak(view.ring, living.length + data.length + standbys.length) ? living : [];
}

/**
 * Raises the count to the number of members that have replied in this pass, in the ring as `change` leaves it. Returns
 * undefined if that is no more than before. A node that has just died is still registered, and not lost yet. It gives
 * no reply, so its replacement adds nothing.
 */
export function withPeak(
  view: View,
  answers: Inspections,
  change: RingChange = view.ring,
): RingChange | undefined {
  const ring = { ...view.ring, ...change };
  const running = stayingMembersOf(ring).filter(({ ref }) => answerOf(answers, ref)?.stuck === false).length;
  return isNewPeak(ring, running) ? { ...change, peakNodes: running } : undefined;
}
