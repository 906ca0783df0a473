/** The names that a slot can delegate: a key, or its keys of a group. */

import { GROUP_BIT, groupOf } from "../keyspace/groups.ts";
import { fnv1a32Binary, slotOf } from "../ring/keys.ts";

/** A key's `RowName`, or a group: the same with {@link GROUP_BIT} in the space, and the group's prefix for the key. */
export type Name = string;

/** Whether the name stands for a group, not for one key. */
export function isGroup(name: Name): boolean {
  return name.charCodeAt(0) >= GROUP_BIT;
}

/** The database of a key or group. */
export function spaceOf(name: Name): number {
  return name.charCodeAt(0) & ~GROUP_BIT;
}

/** The slot of a key, or the home of a group. */
export function slotOfName(name: Name, msn: number): number {
  return slotOf(fnv1a32Binary(name, 1), msn);
}

/** Identifies a group's keys in one slot. It equals no name. */
export function partOf(group: Name, slot: number): string {
  return String.fromCharCode(0x100 + slot) + group;
}

/** The names in the collection that share a key with this one. */
export function overlapping(names: ReadonlyMap<Name, unknown>, name: Name): Name[] {
  if (names.size === 0) return [];
  if (isGroup(name)) {
    return [...names.keys().filter((other) => other === name || !isGroup(other) && groupOf(other) === name)];
  }
  const group = groupOf(name);
  const found = names.has(name) ? [name] : [];
  if (group !== undefined && names.has(group)) found.push(group);
  return found;
}

/** Keys of one database. Absent or empty bounds are open. */
export interface KeyRange {
  /** Undefined: all databases. */
  readonly space?: number | undefined;
  readonly from?: string | undefined;
  readonly until?: string | undefined;
}

/** Whether the name may cover a key of the range. */
export function intersects(name: Name, { space, from = "", until = "" }: KeyRange): boolean {
  const key = name.slice(1);
  if (space !== undefined && space !== spaceOf(name) || until !== "" && key >= until) return false;
  return key >= from || isGroup(name) && from.startsWith(key);
}
