/** `kv admin drain`, `can-stop` and `rebalance`: removing servers, and balancing their load. */

import { confirmed, untilDone } from "./steps.ts";
import { type Context, ExitCode, printOutcome } from "../framework/command.ts";
import { movesText } from "../plan.ts";
import { countOf, memberNamed, viewOf } from "../../core/console/cluster_view.ts";
import { movesFor, rebalancedRing } from "../status/moves.ts";
import { KvError } from "../../core/platform/errors.ts";
import { placementOf } from "../../core/ring/placement.ts";
import { type NodeRef, type Ring, sameRef } from "../../core/ring/ring.ts";

/** A node that is still not marked as leaving after this time will not drain: the master has refused. */
const REFUSED_MS = 10_000;

/** Drains a node, and waits until it has left the ring. */
export async function drain(context: Context): Promise<number> {
  const { io, args: [name], flags, connect } = context;
  const client = await connect();
  const { ref, address } = memberNamed(await client.ring(), name!);
  await client.admin.drain(ref);
  const wait = !flags.boolean("no-wait");
  if (wait) {
    const left = (ring: Ring, sameForMs: number) => leftToDrain(ring, ref, address, sameForMs);
    await untilDone(() => client.ring(), left, io);
  }
  const state = wait ? "drained" : "draining";
  printOutcome(context, { address, state }, `${state} ${address}\n`);
  return ExitCode.done;
}

/** The remaining work; undefined once the node has left the ring and every in-sync set. */
function leftToDrain(
  { nodes, standbys, slots }: Ring,
  { id }: NodeRef,
  address: string,
  sameForMs: number,
): string | undefined {
  const member = [...nodes, ...standbys].find(({ ref }) => ref.id === id);
  const owned = slots.filter(({ owner }) => owner?.id === id).length;
  const followed = slots.filter(({ isr }) => isr.some((ref) => ref.id === id)).length - owned;
  if (member === undefined && owned + followed === 0) return undefined;
  if (sameForMs >= REFUSED_MS && member !== undefined && !member.leaving) {
    throw new KvError("refused", `${address} is not leaving; its log has the reason`);
  }
  const replicas = countOf(followed, "replica");
  return `${address}: ${countOf(owned, "slot")} to hand over, ${replicas} to replace`;
}

/** Gives the data nodes equal shares of the slots, or reverts that, and waits until all slots have moved. */
export async function rebalance(context: Context): Promise<number> {
  const { io, flags, connect } = context;
  const client = await connect();
  const undo = flags.boolean("undo");
  const view = await viewOf(client);
  const { what, after } = rebalancedRing(view.ring, undo);
  if (!await confirmed(context, movesText(after, what, movesFor(after, view)))) return ExitCode.notFound;
  const decided = await client.admin.rebalance(undo);
  const wait = !flags.boolean("no-wait");
  if (wait) {
    // The client may not have received the new ring yet.
    const left = (ring: Ring) => leftToMove(ring.version < decided.version ? decided : ring);
    await untilDone(() => client.ring(), left, io);
  }
  const state = wait ? "rebalanced" : "rebalancing";
  printOutcome(context, { state }, `${state}\n`);
  return ExitCode.done;
}

function leftToMove(ring: Ring): string | undefined {
  const { wanted } = placementOf(ring);
  const left = ring.slots.filter(({ owner }, slot) =>
    owner !== undefined && !sameRef(owner, wanted[slot]?.ref)
  );
  return left.length === 0 ? undefined : `${countOf(left.length, "slot")} to hand over`;
}
