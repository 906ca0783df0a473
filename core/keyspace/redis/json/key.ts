/** How commands and tools open, read and store the JSON document at a key. */

import { newBytes } from "../../../platform/bytes.ts";
import { encodedValue, type Value } from "../../drafts.ts";
import { JsonDocument } from "../../json/document.ts";
import { Editor } from "../../json/editor.ts";
import type { JsonPath } from "../../json/path.ts";
import { type Match, select } from "../../json/select.ts";
import { JsonError } from "../../json/text.ts";
import { parseValkeyPath } from "../../json/valkey/path.ts";
import { selectAsValkey } from "../../json/valkey/select.ts";
import { type Row, RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { jsonTextBytesMax } from "../../thresholds.ts";
import { headerBytesIn, rowOfHeader } from "../../tree/collection.ts";
import { replaceKey } from "../access.ts";
import { StoredCollection } from "../collection.ts";
import type { Session } from "../command.ts";

/** A key that holds a document. Nothing is written before {@link edit} ends. */
export class JsonKey {
  readonly document: JsonDocument;
  readonly #stored: StoredCollection;

  /**
   * @param row the key's row; undefined for a new document, which replaces whatever the key holds
   * @param expiresAtMs the expiry time of a new document
   */
  constructor(readonly session: Session, readonly key: string, row: Row<Value> | undefined, expiresAtMs = 0) {
    this.#stored = new StoredCollection(session, key, RowType.Json, row, expiresAtMs);
    this.document = new JsonDocument(session, this.#stored, textBytesMaxOf(session));
  }

  /** The matches of a path, up to a limit. */
  select(path: JsonPath, limit?: number): Steps<Match[]> {
    if (this.session.jsonDialect === "valkey-json") {
      return selectAsValkey(this.document, parseValkeyPath(path.text));
    }
    return select(this.document, path.steps(this.session), limit);
  }

  /**
   * Runs `change`, and saves the document if that has changed it. As in Redis, the changes before an error stay.
   *
   * @param event the keyspace notification
   */
  *edit<T>(event: string, change: (editor: Editor) => Steps<T>): Steps<T> {
    const editor = new Editor(this.document);
    let result: T;
    try {
      result = yield* change(editor);
    } catch (error) {
      if (error instanceof JsonError) yield* this.#finish(editor, event);
      throw error;
    }
    yield* this.#finish(editor, event);
    return result;
  }

  *#finish(editor: Editor, event: string): Steps<void> {
    if (!editor.isChanged) return;
    yield* editor.finish();
    this.save(event);
  }

  /** Writes the document as it is, and sends these keyspace notifications. */
  save(...events: string[]): void {
    this.#stored.save(...events);
  }
}

function textBytesMaxOf({ limits }: Session): number {
  return jsonTextBytesMax(limits.pieceBytes);
}

/** The row of a document; undefined if the key does not exist. Throws for another type. */
export function readJsonRow(session: Session, key: string): Row<Value> | undefined {
  const row = session.rows.readDraft(session.db, key);
  if (row !== undefined && row.type !== RowType.Json) throw otherType();
  return row;
}

/**
 * Opens the document at a key, or returns undefined if the key does not exist. Throws for another type. A key must be
 * open only once at a time.
 */
export function openJson(session: Session, key: string): JsonKey | undefined {
  const row = readJsonRow(session, key);
  return row && new JsonKey(session, key, row);
}

/** Opens the document at a key like {@link openJson}, but throws if the key does not exist. */
export function openExisting(session: Session, key: string): JsonKey {
  const json = openJson(session, key);
  if (json === undefined) throw missingKey();
  return json;
}

/** The text of a document that lies wholly in its row, as bytes that nobody may modify. Undefined for a larger one. */
export function shortTextIn(row: Row<Value>): Uint8Array | undefined {
  return headerBytesIn(encodedValue(row.value));
}

/** Wraps JSON text in an array of one element, which is what the path `$` returns. */
export function inBrackets(text: Uint8Array): Uint8Array {
  const bytes = newBytes(text.length + 2);
  bytes[0] = 0x5b;
  bytes.set(text, 1);
  bytes[text.length + 1] = 0x5d;
  return bytes;
}

/** The canonical text of the whole document in a key's row, as a binary string. It counts against the limit of a reply. */
export function readJsonText(session: Session, key: string, row: Row<Value>): Steps<string> {
  const { document } = new JsonKey(session, key, row);
  return document.textOf(document.root);
}

/** Stores canonical text (see `parse`) in place of whatever the key holds. The only notification that it sends is `new`. */
export function* storeJsonText(
  session: Session,
  key: string,
  text: string,
  expiresAtMs: number,
): Steps<void> {
  const json = new JsonKey(session, key, undefined, expiresAtMs);
  json.document.root = yield* json.document.store(text);
  json.save();
}

/** Whether a canonical text of this length fits into a key's row. */
export function isShortText(session: Session, length: number): boolean {
  return length <= textBytesMaxOf(session);
}

/**
 * Stores a JSON document in place of whatever the key holds. Its canonical text must fit into the key's row: see {@link
 * isShortText}.
 */
export function storeShortText(session: Session, key: string, text: Uint8Array, expiresAtMs: number): void {
  replaceKey(session, key, { type: RowType.Json, value: rowOfHeader(text), expiresAtMs });
}

/** The error for a key that holds no document. RedisJSON has its own text for it, in place of WRONGTYPE. */
export function otherType(): JsonError {
  return new JsonError("Existing key has wrong Redis type");
}

/** The error for a command that needs a key which does not exist. */
export function missingKey(): JsonError {
  return new JsonError("ERR could not perform this operation on a key that doesn't exist");
}

/**
 * The error for a legacy path that has matched nothing that the command can use.
 * @param otherwise what the value may be instead of missing, such as `not an array`
 */
export function missingPath(otherwise?: string): JsonError {
  return new JsonError(`ERR Path does not exist${otherwise === undefined ? "" : ` or ${otherwise}`}`);
}
