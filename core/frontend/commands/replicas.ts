/** kv's replicas, as WAIT, ROLE and INFO report them. */

import { BRIEFLY, unlessUnavailable } from "./maxmemory.ts";
import type { Topology } from "../discovery.ts";
import { wordsOf } from "../sentinel.ts";
import type { ClientSession } from "../session.ts";
import { membersOf, type Ring, sameRef, type SlotEntry } from "../../ring/ring.ts";

/** Libraries send INFO for each connection, so the nodes are asked for their ports at most this often. */
const LOOKUP_PERIOD_MS = 5000;

class LastLookup {
  atMs = -Infinity;
  topology: Topology | undefined = undefined;
  ended: Promise<unknown> | undefined = undefined;
}

function smallestInSyncSet({ slots }: Ring): SlotEntry["isr"] {
  return slots.reduce((a, b) => b.isr.length < a.isr.length ? b : a).isr;
}

/** The replicas beside the owner that have every acknowledged write, in the slot that has the fewest. */
export function replicaCount(ring: Ring): number {
  return Math.max(0, smallestInSyncSet(ring).length - 1);
}

async function topologyOf({ server, world: { clock } }: ClientSession): Promise<Topology | undefined> {
  const last = server.shared(LastLookup);
  if (clock.monotonicMs() - last.atMs >= LOOKUP_PERIOD_MS) {
    last.atMs = clock.monotonicMs();
    const found = server.sentinel.options.discover().then((topology) => last.topology = topology);
    last.ended = Promise.race([found, clock.sleep(BRIEFLY.timeoutMs)]);
  }
  await last.ended;
  return last.topology;
}

/** Libraries connect to the replicas that are listed, so those without a known Redis port are only counted. */
export async function replicasOf(
  session: ClientSession,
): Promise<{ count: number; listed: [host: string, port: string][] }> {
  const ring = await session.account.client.ring(BRIEFLY).catch(unlessUnavailable);
  const count = ring === undefined ? 0 : replicaCount(ring);
  const byNode = count === 0 ? undefined : (await topologyOf(session))?.byNode;
  if (ring === undefined || byNode === undefined) return { count, listed: [] };
  const inSync = smallestInSyncSet(ring);
  const nodes = membersOf(ring).filter(({ ref }) => inSync.some((each) => sameRef(each, ref)));
  return {
    count,
    listed: nodes.flatMap(({ address }) => byNode.get(address) ?? []).slice(0, count).map(wordsOf),
  };
}
