/** The text from which a watch resumes: what it covers, and how far it has come in each slot. */

import { readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Range } from "../ring/keys.ts";

/** Where a watch stands in a slot's log. The term is null if the log no longer names that of the LSN. */
export type Position = readonly [slot: number, lsn: number, term: string | null];

export interface Cursor {
  readonly clusterId: string;
  readonly positions: readonly Position[];
}

/** The keys that a cursor is valid for. */
interface Covered {
  readonly range: Range;
  readonly db?: number;
}

/** The first word of a cursor. Programs store cursors, so another format needs another word. */
const FORMAT = "kv1.";

/** Returns the cursor as one word of ASCII. */
export function cursorToText(cursor: Cursor, covered: Covered): string {
  return FORMAT + Buffer.from(JSON.stringify({ ...cursor, keys: nameOf(covered) })).toString("base64url");
}

/** Parses a cursor. Throws KvError `invalid` if the text is none, or is that of a watch of other keys. */
export function cursorFromText(text: string, covered: Covered): Cursor {
  const { clusterId, positions, keys } = documentIn(text);
  const way = 'give "" to start with the whole state';
  if (typeof clusterId !== "string" || !Array.isArray(positions) || !positions.every(isPosition)) {
    throw new KvError("invalid", `the cursor is damaged, or is not that of a watch: ${way}`);
  }
  if (keys !== nameOf(covered)) {
    throw new KvError("invalid", `the cursor is that of a watch of other keys: ${way}`);
  }
  return { clusterId, positions };
}

function documentIn(text: string): Record<string, unknown> {
  if (!text.startsWith(FORMAT)) return {};
  try {
    return Object(JSON.parse(Buffer.from(text.slice(FORMAT.length), "base64url").toString()));
  } catch {
    return {};
  }
}

function isPosition(value: unknown): value is Position {
  if (!Array.isArray(value)) return false;
  const [slot, lsn, term] = value;
  const isLsn = Number.isSafeInteger(lsn) && lsn > 0;
  return Number.isInteger(slot) && isLsn && (term === null || typeof term === "string");
}

function nameOf({ range, db = 0 }: Covered): string {
  return JSON.stringify([db, readBinary(range.from), readBinary(range.until)]);
}
