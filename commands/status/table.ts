/** The servers of a cluster as a table, for `kv status`. */

import { columnsText } from "../framework/columns.ts";
import { duration, size } from "../../core/platform/quantities.ts";
import type { ClusterStatus, ServerStatus } from "../../core/client/api.ts";
import type { ServerRow } from "../../core/console/api.ts";
import { areMachines, ClusterView, startedRoleOf } from "../../core/health/cluster_view.ts";
import { machineFactsOf, machineRoleOf, stateOf, unlistedMachines } from "../../core/console/rows.ts";
import { ownsReadOnlySlot } from "../../core/health/writes.ts";
import { membersOf, type Ring } from "../../core/ring/ring.ts";
import type { SlotStatus, StatusReply } from "../../proto/gen/kv/v1/kv.ts";

const HEADINGS = [
  "ROLE",
  "ADDRESS",
  "REDIS",
  "STATE",
  "STANDS IN FOR",
  "VOTE",
  "FAILOVERS",
  "SLOTS",
  "KEYS",
  "SIZE",
  "REPLICAS",
  "FOLLOWS",
  "MEMORY",
  "UP",
  "VERSION",
] as const;
type Heading = typeof HEADINGS[number];
type Cells = Partial<Record<Heading, string | undefined>>;

/** These columns are shown only if some row has a value for them. */
const OPTIONAL: readonly Heading[] = ["REDIS", "STANDS IN FOR", "VOTE", "FAILOVERS"];
/**
 * The columns about slots. A single-slot cluster of machines leaves them out, since each machine's role and state say
 * the same.
 */
const OF_SLOTS: readonly Heading[] = ["SLOTS", "REPLICAS", "FOLLOWS"];

/** These columns are left out, in this order, until the table fits. Versions that differ always stay. */
const DISPENSABLE: readonly Heading[] = [
  "FOLLOWS",
  "VERSION",
  "UP",
  "MEMORY",
  "SIZE",
  "FAILOVERS",
  "REPLICAS",
  "SLOTS",
  "KEYS",
  "VOTE",
];

/**
 * One line for each server, or for each machine of `kv server`, below the headings. An address is never cut, so only a
 * very long one exceeds the width.
 */
export function serverTable(status: ClusterStatus, width: number): string {
  const { ring, servers } = status;
  const isMachines = areMachines(servers);
  const rows = isMachines ? machineRows(status) : processRows(status);
  const useless = [
    ...OPTIONAL.filter((heading) => rows.every((cells) => cells[heading] === undefined)),
    ...isMachines && (ring?.slots.length ?? 1) === 1 ? OF_SLOTS : [],
  ];
  const versions = new Set(rows.flatMap((cells) => cells.VERSION ?? []));
  const dispensable = DISPENSABLE.filter((heading) => heading !== "VERSION" || versions.size <= 1);
  for (let dropped = 0;; dropped++) {
    const hidden = [...useless, ...dispensable.slice(0, dropped)];
    const shown = HEADINGS.filter((heading) => !hidden.includes(heading));
    const text = columnsText([shown, ...rows.map((cells) => shown.map((heading) => cells[heading] || "-"))]);
    if (dropped === dispensable.length || text.split("\n").every((line) => line.length <= width)) return text;
  }
}

function processRows({ ring, servers }: ClusterStatus): Cells[] {
  const view = ring && new ClusterView(ring, servers);
  return servers.map((server) => {
    const { node, reply } = server;
    const cells = { ...cellsOf(server), ROLE: roleOf(ring, server), "STANDS IN FOR": replacedBy(server) };
    const isReadOnly = view !== undefined && reply?.node !== undefined && ownsReadOnlySlot(view, reply.node);
    return isReadOnly && !node?.leaving ? { ...cells, STATE: "read-only" } : cells;
  });
}

/**
 * Returns a row for each machine of `kv server`. They are sorted by address, so that a machine keeps its row when its
 * role changes.
 */
function machineRows({ ring, servers }: ClusterStatus): Cells[] {
  const members = ring === undefined ? [] : memberRows(new ClusterView(ring, servers));
  const rows = [...members, ...unlistedMachines(ring, servers)];
  return rows.toSorted((a, b) => a.address.localeCompare(b.address, "en", { numeric: true })).map((row) => ({
    ...cellsOf(
      servers.find(({ address }) => address === row.address) ?? { address: row.address, node: undefined },
    ),
    ROLE: row.role,
    REDIS: row.redis,
    STATE: row.state,
    VOTE: row.vote,
    FAILOVERS: row.failovers,
  }));
}

function memberRows(view: ClusterView): Omit<ServerRow, "name">[] {
  return membersOf(view.ring).map((member) => ({
    address: member.address,
    role: machineRoleOf(view.ring, member),
    ...stateOf(view, member),
    ...machineFactsOf(view.servers, member.address),
  }));
}

/**
 * Returns the role with which a server was started. A server that neither answers nor is in the ring is taken for a
 * master.
 */
export function roleOf(ring: Ring | undefined, { address, node, standby, reply }: ServerStatus): string {
  if (ring === undefined) return reply?.role ?? "server";
  const isMember = node !== undefined || standby === true;
  return isMember ? startedRoleOf(ring, address, node) : reply?.role ?? "master";
}

/** The data node for which a standby stands in. A stored ring may lack its address. */
export function replacedBy({ node }: ServerStatus): string | undefined {
  return node?.standIn ? node.standsInFor ?? `label ${node.label}` : undefined;
}

/** Returns a master's state: `active`, `halted` or `waiting`. */
export function masterState({ active, halted }: StatusReply): string {
  return active ? "active" : halted !== "" ? "halted" : "waiting";
}

function cellsOf(server: ServerStatus): Cells {
  const { address, reply, sync } = server;
  if (reply === undefined) return { ADDRESS: address, STATE: "no answer" };
  return {
    ADDRESS: address,
    STATE: reply.role === "master" ? masterState(reply) : nodeState(server, reply),
    ...reply.slots.length > 0 && ownedCells(server, reply.slots),
    ...sync && { FOLLOWS: String(sync.followed) },
    ...reply.memoryBytesMax &&
      { MEMORY: `${Math.floor(100 * (reply.memoryBytes ?? 0) / reply.memoryBytesMax)}%` },
    UP: duration(reply.uptimeMs),
    VERSION: reply.version,
  };
}

function nodeState({ node, standby }: ServerStatus, { slots, refusesWrites }: StatusReply): string {
  if (refusesWrites !== "") return "read-only";
  if (slots.some(({ damaged }) => damaged)) return "damaged";
  if (node === undefined) return standby ? "ready" : "joining";
  return node.leaving ? "leaving" : slots.some(({ serving }) => serving) ? "serving" : "waiting";
}

function ownedCells({ sync }: ServerStatus, slots: readonly SlotStatus[]): Cells {
  const sum = (of: (slot: SlotStatus) => number) => slots.reduce((total, slot) => total + of(slot), 0);
  const { copiesLeast = 0, copiesMost = 0 } = sync ?? {};
  return {
    SLOTS: `${sum(({ serving }) => Number(serving))}/${slots.length}`,
    KEYS: String(sum(({ keys }) => keys)),
    SIZE: size(sum(({ bytes }) => bytes)),
    REPLICAS: copiesLeast === copiesMost ? String(copiesMost) : `${copiesLeast}-${copiesMost}`,
  };
}
