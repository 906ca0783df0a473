/** The servers of a cluster as a table, for `kv status`. */

import { columnsText } from "../framework/columns.ts";
import { duration, size } from "../../core/platform/quantities.ts";
import type { ServerStatus } from "../../core/client/api.ts";
import type { SlotStatus, StatusReply } from "../../proto/gen/kv/v1/kv.ts";

const HEADINGS = [
  "ROLE",
  "ADDRESS",
  "STATE",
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
type Cells = Partial<Record<Heading, string>>;

/** These columns are left out, in this order, until the table fits. Versions that differ always stay. */
const DISPENSABLE: readonly Heading[] = [
  "FOLLOWS",
  "VERSION",
  "UP",
  "MEMORY",
  "SIZE",
  "REPLICAS",
  "SLOTS",
  "KEYS",
];

/** One line for each server, below the headings. An address is never cut, so only a very long one exceeds the width. */
export function serverTable(servers: readonly ServerStatus[], width: number): string {
  const rows = servers.map(cellsOf);
  const versions = new Set(rows.flatMap((cells) => cells.VERSION ?? []));
  const dispensable = DISPENSABLE.filter((heading) => heading !== "VERSION" || versions.size <= 1);
  for (let dropped = 0;; dropped++) {
    const shown = HEADINGS.filter((heading) => !dispensable.slice(0, dropped).includes(heading));
    const text = columnsText([shown, ...rows.map((cells) => shown.map((heading) => cells[heading] ?? "-"))]);
    if (dropped === dispensable.length || text.split("\n").every((line) => line.length <= width)) return text;
  }
}

/** The role that the ring gives a server, for one that cannot report its own. */
export function roleInRing({ node, standby }: ServerStatus): string {
  return node !== undefined ? "data" : standby ? "standby" : "server";
}

/** `active`, `halted` or `waiting`. */
export function masterState({ active, halted }: StatusReply): string {
  return active ? "active" : halted !== "" ? "halted" : "waiting";
}

function cellsOf(server: ServerStatus): Cells {
  const { address, reply, sync } = server;
  if (reply === undefined) return { ROLE: roleInRing(server), ADDRESS: address, STATE: "no answer" };
  return {
    ROLE: reply.role,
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
