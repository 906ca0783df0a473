/** Reads hashes and JSON values as the documents of an index. */

import type { Definition, Document } from "../../search/engine.ts";
import { RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import type { Members } from "../../tree/member_map.ts";
import type { Session } from "../command.ts";
import { Hash } from "../hashes/hash.ts";
import { readJsonText } from "../json/key.ts";

/** Reading a hash pauses after this many fields. */
const STEP_FIELDS = 256;
/** It also pauses after each value that is longer than this. */
const STEP_BYTES = 4096;

/** Returns the type of the keys that a search index covers: hash or JSON. */
export function typeIndexedBy({ on }: Definition): RowType {
  return on === "HASH" ? RowType.Hash : RowType.Json;
}

export function* fieldsOf(hash: Members): Steps<Document> {
  const fields = new Map<string, string>();
  for (const { name, value } of hash) {
    fields.set(name, value);
    if (fields.size % STEP_FIELDS === 0 || value.length > STEP_BYTES) yield;
  }
  return fields;
}

/** Reads those fields of a hash that the index covers. Of a long hash it reads no others. */
export function* indexedFieldsOf(hash: Members, definition: Definition): Steps<Document> {
  if (hash.size <= STEP_FIELDS) return yield* fieldsOf(hash);
  const fields = new Map<string, string>();
  for (const { identifier } of definition.fields) {
    const value = hash.get(identifier);
    if (value !== undefined) fields.set(identifier, value);
    yield;
  }
  return fields;
}

/**
 * Reads a key's current hash fields or JSON text, for a search index. Returns undefined if the key is absent, or not of
 * the type that the index covers.
 */
export function* readDocument(
  session: Session,
  definition: Definition,
  key: string,
): Steps<Document | undefined> {
  const { rows, db } = session;
  if (rows.head(db, key)?.type !== typeIndexedBy(definition)) return undefined;
  if (definition.on === "HASH") {
    const hash = Hash.at(session, key).unlessEmpty();
    return hash && (yield* fieldsOf(hash));
  }
  const row = rows.readDraft(db, key);
  return row && (yield* readJsonText(session, key, row));
}

/** The keys that the unit sees under the index's prefixes, of any type. */
export function keysUnder({ rows, db }: Session, definition: Definition): Set<string> {
  const databases = rows.databases();
  return new Set(definition.prefixes.flatMap((prefix) => databases.keys(db, prefix)));
}
