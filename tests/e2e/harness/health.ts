import type { Client } from "../../../core/client/api.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import { placementOf } from "../../../core/ring/placement.ts";
import { type NodeRef, type Ring, sameRef } from "../../../core/ring/ring.ts";
import { routing } from "../../../core/rpc/messages.ts";
import type { StatusReply } from "../../../proto/gen/kv/v1/kv.ts";
import { eventually, type Server } from "./process.ts";

/** Health checks of a cluster. They ask every server itself, because the ring may list dead ones for a while. */

/** A server that takes longer to report its status counts as unhealthy. */
const ASK_MS = 1000;
const LOOK_EVERY_MS = 100;

export interface Observer {
  readonly client: Client;
  readonly transport: Transport;
}

type Observed = Pick<Server, "name"> & { readonly announced: { readonly address: string } | undefined };

/** The ring, and what the nodes have said at the same time. */
interface Observation {
  readonly ring: Ring;
  readonly living: readonly StatusReply[];
  /** A node that has not replied. */
  readonly silent: Observed | undefined;
}

export async function statusOf({ transport }: Observer, server: Observed): Promise<StatusReply | undefined> {
  const address = server.announced?.address;
  if (address === undefined) return undefined;
  return await transport.call(address, routing.status, {}, ASK_MS).catch(() => undefined);
}

/** The masters that say they are active; for a moment there may be none, or more than one. */
export async function activeMasters(observer: Observer, masters: readonly Server[]): Promise<Server[]> {
  const replies = await Promise.all(masters.map((master) => statusOf(observer, master)));
  return masters.filter((_, i) => replies[i]?.active);
}

/**
 * Says why the nodes are not in sync. Undefined if each slot is served by the owner that the placement assigns,
 * and has `copies` live replicas.
 */
export async function lackOfSync(
  observer: Observer,
  nodes: readonly Observed[],
  copies: number,
): Promise<string | undefined> {
  return lackInObservation(await observe(observer, nodes), copies);
}

async function observe(observer: Observer, nodes: readonly Observed[]): Promise<Observation> {
  const [ring, ...replies] = await Promise.all([
    observer.client.ring(),
    ...nodes.map((node) => statusOf(observer, node)),
  ]);
  const silent = nodes.find((_, i) => replies[i] === undefined);
  return { ring, living: replies.filter((reply) => reply !== undefined), silent };
}

function lackInObservation({ ring, living, silent }: Observation, copies: number): string | undefined {
  if (silent !== undefined) return `${silent.name} does not report its status`;
  return lackIn(ring, living, copies) ?? slotToMove(ring);
}

/** Names a live data node that has stepped aside. The placement assigns its slots to others until it is fit again. */
function unfitNodeIn({ ring, living }: Observation): string | undefined {
  const node = ring.nodes.find(({ ref, unfit }) => unfit && living.some(({ node }) => sameRef(node, ref)));
  return node && `${node.address} is unfit: ${node.unfit}`;
}

/** Waits until there is no {@link lackOfSync}, and no unfit node has yet to get its slots back. Returns that ring. */
export async function inSync(
  observer: Observer,
  nodes: readonly Observed[],
  copies: number,
  patienceMs?: number,
): Promise<Ring> {
  const look = async () => {
    const found = await observe(observer, nodes);
    const lack = lackInObservation(found, copies) ?? unfitNodeIn(found);
    if (lack !== undefined) throw new Error(lack);
    return found.ring;
  };
  return await eventually(`${copies} replicas of each slot in sync`, look, LOOK_EVERY_MS, patienceMs);
}

/** As {@link lackOfSync}, from the replies of the live nodes. */
export function lackIn(
  ring: Pick<Ring, "version" | "slots">,
  living: readonly StatusReply[],
  copies: number,
): string | undefined {
  const newest = Math.max(...living.map(({ ringVersion }) => ringVersion));
  if (newest > ring.version) return `ring ${ring.version} is known, and there is ${newest}`;
  const byRef = new Map(living.map((reply) => [refKey(reply.node), reply]));
  for (const [slot, { owner, isr }] of ring.slots.entries()) {
    const state = byRef.get(refKey(owner))?.slots.find((each) => each.slot === slot);
    if (!state?.serving) return `slot ${slot} is not served: ${state?.reason ?? "its owner does not live"}`;
    const held = isr.filter((member) => byRef.has(refKey(member))).length;
    if (held < copies) return `slot ${slot} is held by ${held} of ${copies} in sync`;
  }
  return undefined;
}

/** The live processes that the ring lists as data nodes or standbys. Others are joining or leaving. */
export function rolesIn(
  { nodes, standbys }: Pick<Ring, "nodes" | "standbys">,
  living: readonly StatusReply[],
): { readonly data: StatusReply[]; readonly standbys: StatusReply[] } {
  const listed = new Set(nodes.filter(({ leaving }) => !leaving).map(({ ref }) => refKey(ref)));
  const places = new Set(standbys.map(({ ref }) => refKey(ref)));
  return {
    data: living.filter(({ node }) => listed.has(refKey(node))),
    standbys: living.filter(({ node }) => places.has(refKey(node))),
  };
}

/** A slot that still awaits its handover to the owner that the placement assigns. */
export function slotToMove(ring: Ring): string | undefined {
  const { wanted } = placementOf(ring);
  const slot = ring.slots.findIndex(({ owner }, slot) => !sameRef(owner, wanted[slot]?.ref));
  return slot < 0 ? undefined : `slot ${slot} is to be handed over yet`;
}

export function refKey(ref: NodeRef | undefined): string {
  return ref === undefined ? "nobody" : `${ref.id}/${ref.incarnation}`;
}
