/** The state and the role of each node, as the console and the table of `kv status` show them. */

import type { MachineFacts, ServerRow } from "./api.ts";
import { type ClusterView, redisAddressBeside } from "../health/cluster_view.ts";
import { isLoginProblem } from "../platform/errors.ts";
import { isVoting, voterLists } from "../health/voters.ts";
import { ownsReadOnlySlot } from "../health/writes.ts";
import type { ServerStatus } from "../client/api.ts";
import { slotsToCatchUp } from "../ring/placement.ts";
import { membersOf, type NodeRef, ownerAddress, type Ring, type RingMember, sameRef } from "../ring/ring.ts";
import type { SlotStatus } from "../../proto/gen/kv/v1/kv.ts";

type State = Pick<ServerRow, "state" | "tone">;

/** The state of a server that gave no status. */
export function silentState(error: ServerStatus["error"]): State {
  return { state: isLoginProblem(error) ? "refuses login" : "no answer", tone: "bad" };
}

/** The state to show for a member. If several apply, it is the worst one. */
export function stateOf(view: ClusterView, { ref, address, leaving, unfit }: RingMember): State {
  const { ring, servers } = view;
  const reply = view.replyAt(address);
  if (reply === undefined) return silentState(servers.find((server) => server.address === address)?.error);
  const states: [holds: boolean | undefined, state: string, tone: State["tone"]][] = [
    [!sameRef(reply.node, ref), "restarting", "warn"],
    [reply.refusesWrites !== "", "refuses writes", "bad"],
    [reply.slots.some(({ damaged }) => damaged), "damaged", "bad"],
    [reply.links?.isCutOff, "cut off", "bad"],
    [unfit !== undefined, `unfit: ${unfit?.replace("-", " ")}`, "warn"],
    [reply.slots.some(({ serving }) => !serving), "not serving all", "warn"],
    [ownsReadOnlySlot(view, ref), "read-only", "bad"],
    [leaving, "draining", "warn"],
    [slotsToCatchUp(ring, ref).length > 0, "catching up", "warn"],
    [view.hasClosedRedisPort(ref), "starting", "warn"],
    [owns(ring, ref), "serving", "good"],
    [isInSync(ring, ref), "in sync", "good"],
  ];
  const [, state = "idle", tone = "plain"] = states.find(([holds]) => holds) ?? [];
  return { state, tone };
}

/**
 * The role to show for a machine. The _primary_ owns slot 0, and is where Sentinel clients are sent. A _spare_ has no
 * replica, and should have none.
 */
export function machineRoleOf(ring: Ring, { ref }: RingMember): string {
  if (sameRef(ring.slots[0]!.owner, ref)) return "primary";
  if (owns(ring, ref)) return "owner";
  return isInSync(ring, ref) || slotsToCatchUp(ring, ref).length > 0 ? "replica" : "spare";
}

/** What a slot's owner reports of it, or undefined if it does not. A former owner may still report the slot too. */
export function ownerReportOf(
  ring: Ring,
  servers: readonly ServerStatus[],
  slot: number,
): SlotStatus | undefined {
  const owner = ownerAddress(ring, slot);
  return servers.filter(({ address }) => address === owner)
    .flatMap(({ reply }) => reply?.slots ?? [])
    .find((report) => report.slot === slot);
}

/** What a machine of `kv server` does beside storing data. `address` is that of its node. */
export function machineFactsOf(servers: readonly ServerStatus[], address: string): MachineFacts {
  const replyAt = (address: string | undefined) =>
    servers.find((server) => server.address === address)?.reply;
  const { redis, launch } = replyAt(address) ?? {};
  const master = launch?.kind === "peers" ? replyAt(launch.master) : undefined;
  const [voters] = voterLists(servers);
  const vote = !voters?.includes(address) ? "no" : isVoting(servers, address) ? "yes" : "missing";
  return {
    redis: redis ?? launch?.redis ?? guessedRedisAddress(servers, address),
    vote: voters && vote,
    failovers: master && (master.active ? "active" : "ready"),
  };
}

/**
 * The machines that the ring does not list: they are joining, or wait for each other. While there is a ring, an address
 * that does not answer is left out, since it is a dead machine's master, or a machine that has been removed.
 */
export function unlistedMachines(ring: Ring | undefined, servers: readonly ServerStatus[]): ServerRow[] {
  const listed = ring === undefined ? [] : membersOf(ring).map(({ address }) => address);
  const isShown = ({ address, reply }: ServerStatus) =>
    !listed.includes(address) && (reply === undefined ? ring === undefined : reply.role !== "master");
  return servers.filter(isShown).map(({ address, reply, error }) => ({
    name: address,
    address,
    role: "",
    ...reply === undefined ? silentState(error) : { state: ring ? "joining" : "waiting", tone: "warn" },
    ...machineFactsOf(servers, address),
    version: reply?.version,
    uptimeMs: reply?.uptimeMs,
  }));
}

/**
 * Guesses the Redis address of a machine that does not answer, from its node's address. It does so only if the same
 * rule is right for all other machines.
 */
function guessedRedisAddress(servers: readonly ServerStatus[], node: string): string | undefined {
  const told = servers.filter(({ reply }) => reply?.redis !== undefined);
  const isRegular = told.every(({ address, reply }) => reply?.redis === redisAddressBeside(address));
  const isMember = servers.some(({ address, sync }) => address === node && sync !== undefined);
  return isMember && told.length > 0 && isRegular ? redisAddressBeside(node) : undefined;
}

function owns({ slots }: Ring, node: NodeRef): boolean {
  return slots.some(({ owner }) => sameRef(owner, node));
}

function isInSync({ slots }: Ring, node: NodeRef): boolean {
  return slots.some(({ isr }) => isr.some((ref) => sameRef(ref, node)));
}
