/** The servers of a cluster as a table, for `kv status` at a terminal. */

import { duration, size } from "../framework/io.ts";
import type { ServerStatus } from "../../core/client/api.ts";
import type { SlotStatus, StatusReply } from "../../proto/gen/kv/v1/kv.ts";

const HEADINGS = ["ROLE", "ADDRESS", "STATE", "SLOTS", "KEYS", "SIZE", "REPLICAS", "UP", "VERSION"];

/** One line for each server, below the headings. REPLICAS are those in sync, of the slots that the server owns. */
export function serverTable(servers: readonly ServerStatus[]): string {
  const rows = [HEADINGS, ...servers.map(cellsOf)];
  const widths = HEADINGS.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  return rows.map((row) => row.map((cell, i) => cell.padEnd(widths[i]!)).join("  ").trimEnd() + "\n").join(
    "",
  );
}

/** The role that the ring gives a server, for one that cannot report its own. */
export function roleInRing({ node, standby }: ServerStatus): string {
  return node !== undefined ? "data" : standby ? "standby" : "server";
}

/** `active`, `halted` or `waiting`. */
export function masterState({ active, halted }: StatusReply): string {
  return active ? "active" : halted !== "" ? "halted" : "waiting";
}

function cellsOf(server: ServerStatus): string[] {
  const { address, node, reply, sync } = server;
  if (reply === undefined) return [roleInRing(server), address, "no answer"];
  const { role, slots, uptimeMs, version } = reply;
  const sum = (of: (slot: SlotStatus) => number) => slots.reduce((total, slot) => total + of(slot), 0);
  const { copiesLeast = 0, copiesMost = 0, followed = 0 } = sync ?? {};
  const nodeState = node === undefined
    ? `follows ${followed}`
    : node.leaving
    ? "leaving"
    : `label ${node.label}`;
  const owned = slots.length === 0 ? ["-", "-", "-", "-"] : [
    `${sum(({ serving }) => Number(serving))}/${slots.length}`,
    String(sum(({ keys }) => keys)),
    size(sum(({ bytes }) => bytes)),
    copiesLeast === copiesMost ? String(copiesMost) : `${copiesLeast}-${copiesMost}`,
  ];
  return [
    role,
    address,
    role === "master" ? masterState(reply) : nodeState,
    ...owned,
    duration(uptimeMs),
    version,
  ];
}
