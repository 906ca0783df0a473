/** Reads hashes and JSON values as the documents of an index. */

import type { Definition, Document } from "../../search/engine.ts";
import { RowType } from "../../rows.ts";
import type { Members } from "../../tree/member_map.ts";
import type { Session } from "../command.ts";
import { Hash } from "../hashes/hash.ts";
import { JsonKey } from "../json/key.ts";

/** Returns the type of the keys that a search index covers: hash or JSON. */
export function typeIndexedBy({ on }: Definition): RowType {
  return on === "HASH" ? RowType.Hash : RowType.Json;
}

/** Presents the members of a hash as a document. */
export function hashDocument(hash: Members): Document {
  return { get: (name) => hash.get(name), entries: () => entriesOf(hash) };
}

function* entriesOf(hash: Members): Iterable<[string, string]> {
  for (const { name, value } of hash) yield [name, value];
}

/** Opens a key's current document. Returns undefined if the key is absent, or not of the type that the index covers. */
export function openDocument(session: Session, definition: Definition, key: string): Document | undefined {
  const { rows, db } = session;
  if (rows.head(db, key)?.type !== typeIndexedBy(definition)) return undefined;
  if (definition.on === "HASH") {
    const hash = Hash.at(session, key).unlessEmpty();
    return hash && hashDocument(hash);
  }
  const row = rows.readDraft(db, key);
  return row && new JsonKey(session, key, row).document;
}

/** The keys that the unit sees under the index's prefixes, of any type. */
export function keysUnder({ rows, db }: Session, definition: Definition): Set<string> {
  const databases = rows.databases();
  return new Set(definition.prefixes.flatMap((prefix) => databases.keys(db, prefix)));
}
