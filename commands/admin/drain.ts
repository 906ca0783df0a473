/** `kv admin drain` and `keep-only`: removing one server or all machines but one, and undoing a drain. */

import { switchTo } from "./primary.ts";
import { confirmed, untilDone, untilMoved } from "./steps.ts";
import { type Context, ExitCode, printOutcome } from "../framework/command.ts";
import type { Io } from "../framework/io.ts";
import { portBeside, redisPortBeside } from "../../core/platform/server_ports.ts";
import type { Client, ClusterStatus } from "../../core/client/api.ts";
import { type Member, memberNamed, viewOf } from "../../core/health/cluster_view.ts";
import { VOTERS_MIN } from "../../core/membership/voters.ts";
import { joinAddress, splitAddress } from "../../core/platform/address.ts";
import { KvError } from "../../core/platform/errors.ts";
import { SINGLE_SLOT } from "../../core/platform/limits.ts";
import type { Address } from "../../core/platform/ports.ts";
import { countOf } from "../../core/platform/quantities.ts";
import { hasLeft, isDrained, remainingWithout } from "../../core/ring/departures.ts";
import { type Departure, membersOf, type Ring, type RingMember } from "../../core/ring/ring.ts";

/** How long a drain waits for the node to be marked as leaving. After that, the master is taken to have refused. */
const REFUSED_MS = 10_000;

export const RESTART_ALONE =
  "Stop this server, and start it without --peers and --advertise. With its other flags, it keeps its address";

/** Drains a node, and waits until it has left the ring. A machine of `kv server --peers` must also lose its vote. */
export async function drain(context: Context): Promise<number> {
  const { io, args: [name], flags, connect } = context;
  if (flags.boolean("undo")) return await undoDrain(context);
  const client = await connect();
  const member = memberOrDeparted(await client.ring(), name!);
  await client.admin.drain(member.ref);
  const wait = !flags.boolean("no-wait");
  if (wait) await untilDrained(client, member, io);
  const { address } = member;
  const state = wait ? "drained" : "draining";
  printOutcome(context, { address, state }, `${state} ${address}\n`);
  return ExitCode.done;
}

/** Cancels a drain, or lets a node that has left join at its next start. */
async function undoDrain(context: Context): Promise<number> {
  const { args: [name], connect } = context;
  const client = await connect();
  const { ref, address } = memberOrDeparted(await client.admin.latestRing(), name!);
  const ring = await client.admin.undoDrain(ref);
  if (membersOf(ring).some((member) => member.ref.id === ref.id)) {
    printOutcome(context, { address, state: "staying" }, `${address} stays in the cluster\n`);
  } else {
    printOutcome(context, { address, state: "admitted" }, `${address} joins again at its next start\n`);
  }
  return ExitCode.done;
}

/**
 * Finds a current or former member by name. A node that has been down for long is no longer a member, but it may come
 * back, or still have a vote.
 */
function memberOrDeparted(ring: Ring, name: string): Member {
  const byId = ring.departed?.find(({ id }) => id === name);
  if (byId !== undefined && hasLeft(ring, name)) return formerMember(byId);
  try {
    return memberNamed(ring, name);
  } catch (notListed) {
    try {
      return memberNamed({ ...ring, standbys: [...ring.standbys, ...formerMembers(ring)] }, name);
    } catch {
      throw notListed;
    }
  }
}

/** Returns, for each address, the last node that has left the cluster from there. */
function formerMembers(ring: Ring): RingMember[] {
  // A node that has come back at another address must not be drained under its old one.
  const absent = (ring.departed ?? []).filter(({ id }) => !membersOf(ring).some(({ ref }) => ref.id === id));
  const byAddress = new Map(absent.map((departure) => [departure.address, departure]));
  return Array.from(byAddress.values(), formerMember);
}

/** Describes a departed node as a member. Any incarnation will do, since the master finds the node by its ID. */
function formerMember({ id, address }: Departure): RingMember {
  return { ref: { id, incarnation: 1 }, address, leaving: true };
}

async function untilDrained(client: Client, member: Member, io: Io): Promise<void> {
  const ring = await untilMoved(client, (ring, sameForMs) => dataLeft(ring, member, sameForMs), io);
  if (!isDrained(ring, member.ref.id)) return;
  const { servers } = await client.status();
  const hasVoters = servers.some(({ reply }) => reply?.machine !== undefined);
  if (!hasVoters) return;
  if (remainingWithout(ring, member.ref.id).length >= VOTERS_MIN) {
    await untilDone(() => client.status(), (status) => voteLeft(status, member), io);
    return;
  }
  io.err(
    `warning: fewer than ${VOTERS_MIN} machines are left, so the cluster survives no further failure. Add a ` +
      `machine: it takes over the vote of ${member.address}. If that still runs, leave it running until then`,
  );
}

/**
 * Describes the slots that a draining node still has. Returns undefined once it has left the ring and every in-sync
 * set.
 */
function dataLeft(ring: Ring, { ref: { id }, address }: Member, sameForMs: number): string | undefined {
  const { slots } = ring;
  const member = membersOf(ring).find(({ ref }) => ref.id === id);
  const owned = slots.filter(({ owner }) => owner?.id === id).length;
  const followed = slots.filter(({ isr }) => isr.some((ref) => ref.id === id)).length - owned;
  if (member === undefined && owned + followed === 0) return undefined;
  if (sameForMs >= REFUSED_MS && member !== undefined && !member.leaving) {
    throw new KvError(
      "refused",
      `${address} is not leaving: the drain was undone, or its log has the reason`,
    );
  }
  const replicas = countOf(followed, "replica");
  return `${address}: ${countOf(owned, "slot")} to hand over, ${replicas} to replace`;
}

/**
 * Describes what a drained machine still waits for. Returns undefined once it has no vote and has stopped its work, so
 * that it may be switched off.
 */
function voteLeft(status: ClusterStatus, { address }: Member): string | undefined {
  const { ring, servers } = status;
  // The vote belongs to the address, which an empty machine has taken over.
  if (ring !== undefined && membersOf(ring).some((member) => member.address === address)) return undefined;
  const serving = servers.flatMap(({ reply }) => reply?.machine?.serves ? [reply.machine] : []);
  if (serving.length === 0 || serving.some(({ voters }) => voters.includes(address))) {
    return `${address}: its vote has yet to be withdrawn`;
  }
  return isRunning(status, address) ? `${address}: stopping` : undefined;
}

/**
 * Whether the machine's node or master still replies. The ring no longer lists the node, but the status still asks the
 * master.
 */
function isRunning({ servers }: ClusterStatus, node: Address): boolean {
  const { host, port } = splitAddress(node);
  const master = joinAddress({ host, port: portBeside(redisPortBeside(port, "node"), "master") });
  return servers.some(({ reply }) => reply?.address === node || reply?.address === master);
}

/** Makes one machine of `kv server --peers` the only one, and waits until it may start without its peers. */
export async function keepOnly(context: Context): Promise<number> {
  const { io, args: [name], connect } = context;
  const client = await connect();
  const view = await viewOf(client);
  const kept = memberNamed(view.ring, name!);
  const { ref, address } = kept;
  const reply = view.replyOf(ref);
  if (reply === undefined) {
    throw new KvError("refused", `${address} does not answer. Start it, or keep another`);
  }
  if (reply.machine === undefined) {
    throw new KvError("refused", `${address} is no machine of kv server --peers, or it uses --zk`);
  }
  if (isDrained(view.ring, ref.id)) throw new KvError("refused", `${address} is being drained. Keep another`);
  const others = membersOf(view.ring).filter((member) => member.ref.id !== ref.id);
  if (view.ring.lastMember !== ref.id) {
    if (!await confirmed(context, explanationOf(kept, others))) return ExitCode.notFound;
    await gatherAt(client, kept, io);
    await client.admin.keepOnly(ref);
  }
  const running = others.filter((other) => view.isAlive(other.ref));
  await untilDone(() => client.status(), (status) => leftToKeep(status, kept, running), io);
  printOutcome(context, { address, state: "kept" }, `kept only ${address}. ${RESTART_ALONE}\n`);
  return ExitCode.done;
}

function explanationOf({ address }: Member, others: readonly Member[]): string {
  return [
    `${address} will be the only machine, and have the only replica of the data.`,
    `These machines will be drained, and delete their data: ${
      others.map((each) => each.address).join(", ")
    }.`,
    "From then on, the loss of that one disk loses all data.",
  ].join("\n");
}

/**
 * Moves data until the kept machine is in sync with all slots. With more machines than replicas, it drains the surplus
 * machines first.
 */
async function gatherAt(client: Client, kept: Member, io: Io): Promise<void> {
  const ring = await client.ring();
  if (ring.slots.length === SINGLE_SLOT) return await switchTo(client, kept, io);
  const view = await viewOf(client);
  const deadFirst = remainingWithout(ring, kept.ref.id)
    .toSorted((a, b) => Number(view.isAlive(a.ref)) - Number(view.isAlive(b.ref)));
  const surplus = Math.max(0, deadFirst.length + 1 - ring.copies);
  for (const member of deadFirst.slice(0, surplus)) {
    await client.admin.drain(member.ref);
    await untilMoved(client, (ring, sameForMs) => dataLeft(ring, member, sameForMs), io);
  }
  await untilMoved(client, (ring) => leftToCatchUp(ring, kept), io);
}

function leftToCatchUp({ slots }: Ring, { ref: { id }, address }: Member): string | undefined {
  const lacking = slots.filter(({ isr }) => !isr.some((ref) => ref.id === id)).length;
  return lacking === 0 ? undefined : `${address}: ${countOf(lacking, "slot")} to catch up with`;
}

/**
 * Describes what `keep-only` still waits for, or returns undefined when it is done. The other machines must have
 * learned of the change before the kept one closes its port to them.
 */
function leftToKeep(status: ClusterStatus, kept: Member, others: readonly Member[]): string | undefined {
  const own = status.servers.find(({ reply }) => reply?.address === kept.address)?.reply;
  if (!own?.machine?.isLastMember) return `${kept.address}: preparing to run alone`;
  const running = others.find(({ address }) => isRunning(status, address));
  return running && `${running.address}: stopping`;
}
