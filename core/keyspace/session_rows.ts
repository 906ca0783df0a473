/**
 * The rows by which a client's session keeps keys alive. `node/sessions.ts` has the design.
 *
 * | row         | space      | key                          | written                                    |
 * | ----------- | ---------- | ---------------------------- | ------------------------------------------ |
 * | session row | `Sessions` | ID                           | at each renewal. Only it has a TTL         |
 * | member      | `Sessions` | ID, then the key's `RowName` | with the key. It leads from session to key |
 * | mark        | `Attached` | the key's `RowName`          | with the key. It tells a key of a session  |
 *
 * All have empty values. A member or a mark counts only while it has the version of its key. So any other write of the
 * key detaches it, without knowing of sessions.
 */

import { KEY_BYTES_MAX, SESSION_ID_BYTES } from "../platform/limits.ts";
import { type Effect, type RowName, rowName, RowType, Space } from "./rows.ts";

/** The longest key in a session. Its member has the ID and up to three bytes for the database too. */
export const SESSION_KEY_BYTES_MAX = KEY_BYTES_MAX - SESSION_ID_BYTES - 3;
/** The expiry time of a session row that has ended. It is due by every clock, so no later owner renews it. */
export const ENDED_AT_MS = 1;

const NO_BYTES = new Uint8Array(0);

/** Returns the effect that opens, renews or ends a session in one slot. */
export function sessionRow(id: string, expiresAtMs: number): Effect {
  return emptyRow(Space.Sessions, id, expiresAtMs);
}

/** Returns the effects that attach a key to a session. They belong into the record that stores the key. */
export function attachment(id: string, db: number, key: string): Effect[] {
  const name = rowName(db, key);
  return [emptyRow(Space.Sessions, id + name, 0), emptyRow(Space.Attached, name, 0)];
}

/** Whether a record with these effects stores its key in a session. Such a record stores no other key. */
export function attaches(effects: readonly Effect[]): boolean {
  return effects.some(({ space, row }) => space === Space.Attached && row !== undefined);
}

/** The parts of a member's key. */
export interface Member {
  readonly id: string;
  readonly name: RowName;
}

/** Splits a key of `Space.Sessions`. Returns undefined for a session row. */
export function memberOf(key: string): Member | undefined {
  if (key.length <= SESSION_ID_BYTES) return undefined;
  return { id: key.slice(0, SESSION_ID_BYTES), name: key.slice(SESSION_ID_BYTES) };
}

interface Versions {
  rowCount(slot: number, space: number): number;
  rowInfo(slot: number, space: number, key: string): { readonly version: number } | undefined;
}

/** Whether the committed row of this key belongs to a session. */
export function isAttached(rows: Versions, slot: number, db: number, key: string): boolean {
  if (rows.rowCount(slot, Space.Attached) === 0) return false;
  const mark = rows.rowInfo(slot, Space.Attached, rowName(db, key));
  return mark !== undefined && mark.version === rows.rowInfo(slot, db, key)?.version;
}

function emptyRow(space: number, key: string, expiresAtMs: number): Effect {
  return { space, key, row: { type: RowType.String, value: NO_BYTES, expiresAtMs }, expired: false };
}
