/** Reads a collection or a paged string from its stored rows, as a backup and a quarantine file have them, by running kv's own commands. */

import type { CollectionType, Part } from "../../keyspace/transit/parts.ts";
import { readCollection, type Reading, SMALL_PAGE_BYTES } from "./read.ts";
import { type Content, NO_VALUE } from "../entry.ts";
import { type Call, valueOf } from "../../router/calls.ts";
import { type Context, NO_SKEW, type Rows } from "../../keyspace/context.ts";
import { ITEMS, producerItems } from "../../keyspace/redis/dump.ts";
import { Stream } from "../../keyspace/redis/streams/stream.ts";
import { encodeInSteps, replyTextOf } from "../../keyspace/protocol/reply.ts";
import { openSession } from "../../keyspace/redis/session.ts";
import {
  isModuleTypeName,
  LONG_STRING,
  type Row,
  type RowType,
  STORED_TYPE_NAMES,
} from "../../keyspace/rows.ts";
import { DamagedCollection } from "../../keyspace/tree/page.ts";
import { PagedString } from "../../keyspace/tree/paged_string.ts";
import { walkPages } from "../../keyspace/tree/walk.ts";
import { KvError } from "../../platform/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../platform/limits.ts";
import { hasDeadlines } from "../../keyspace/tree/deadlines.ts";
import type { Session } from "../../keyspace/redis/command.ts";
import { finished, type Steps } from "../../keyspace/steps.ts";
import { lacksId } from "../../keyspace/tree/collection.ts";
import { JsonKey } from "../../keyspace/redis/json/key.ts";
import { type Places, sliceOfText, type TextSlice } from "../../keyspace/json/slices.ts";
import {
  DOCUMENT,
  documentParts,
  readSlices,
  SLICE_BYTES,
  stringParts,
} from "../../keyspace/transit/slices.ts";

/** The most bytes of pages that one command may read. One that needs more is retried with fewer items. */
const READ_BYTES_MAX = 1 << 20;
/** The length of the first page, before the size of the items is known. */
const FIRST_PAGE_ITEMS = 256;
/** The name by which commands refer to the stored key. */
const KEY = "key";

export interface Stored {
  readonly type: CollectionType | typeof LONG_STRING;
  /** The value of the key's row. Its deadlines are Unix times. */
  readonly root: Uint8Array;
  /** Returns a page of the key's slot by its name, or undefined if it is missing. */
  readonly page: (name: string) => Uint8Array | undefined;
}

/** Whether all pages of a stored collection are there, and fit together. */
export function* isWhole({ root, page }: Stored): Steps<boolean> {
  try {
    for (const _ of walkPages(root, page)) yield;
    return true;
  } catch (error) {
    if (error instanceof DamagedCollection) return false;
    throw error;
  }
}

/** Yields the content of a stored collection or paged string, which must be whole. */
export async function* readStored(stored: Stored, nowMs: number): AsyncGenerator<Content> {
  const content = smallContentOf(stored);
  if (content !== undefined) return yield content;
  for await (const part of storedParts(stored, nowMs)) yield { value: NO_VALUE, part };
}

/**
 * Returns all content of a stored key at once, or undefined if that takes {@link storedParts}. Most keys are small, and
 * this costs them far less. The key must be whole.
 */
export function smallContentOf(stored: Stored): Content | undefined {
  const { type, root } = stored;
  if (type === LONG_STRING) {
    const value = shortStringOf(stored);
    return value && { value };
  }
  if (!lacksId(root) || type === "stream" || isModuleTypeName(type)) return undefined;
  smallRow = rowOf(stored);
  if (hasDeadlines(smallRow)) return undefined;
  smallSession ??= sessionOverRow(() => smallRow!, refuse, 0);
  const items = [...ITEMS[type](smallSession, KEY)];
  return { value: NO_VALUE, part: { type, items, isFirst: true, isLast: true } };
}

/** The session of {@link smallContentOf}, and the row that it reads. A new session would cost more than the read. */
let smallSession: Session | undefined;
let smallRow: Row | undefined;

/** Returns the value of a paged string that is too short to travel in parts, and undefined for any other key. */
export function shortStringOf({ type, root, page }: Stored): Uint8Array | undefined {
  if (type !== LONG_STRING) return undefined;
  const string = PagedString.stored(root, page);
  return string.length <= VALUE_BYTES_MAX ? string.read() : undefined;
}

/** Yields the parts of a stored collection or paged string, which must be whole. */
export function storedParts(stored: Stored, nowMs: number): Iterable<Part> | AsyncIterable<Part> {
  const { type, root, page } = stored;
  if (type === DOCUMENT) return documentParts(textOf(stored));
  if (type !== LONG_STRING) return readByCommands({ type, root, page }, nowMs);
  // A string keeps pages that it has read, so each slice opens it anew.
  const open = () => PagedString.stored(root, page);
  const { length } = open();
  return stringParts(readSlices(length, (from, to) => open().read(from, to)), length);
}

function* textOf(stored: Stored): Generator<string> {
  const session = sessionOver(stored, 0);
  for (let from: Places | undefined = []; from !== undefined;) {
    const { document } = new JsonKey(session, KEY, rowOf(stored));
    const { text, next }: TextSlice = finished(sliceOfText(document, from, SLICE_BYTES));
    yield text;
    from = next;
  }
}

function readByCommands(
  { type, root, page }: Stored & Pick<Reading, "type">,
  nowMs: number,
): AsyncGenerator<Part> {
  let bytes = 0;
  let bytesMax = Infinity;
  const readPage = (name: string) => {
    const found = page(name);
    if ((bytes += found?.length ?? 0) > bytesMax) {
      throw new KvError("too-large", "the items are too large to read at once");
    }
    return found;
  };
  const session = sessionOver({ type, root, page: readPage }, nowMs);
  const call: Call = (...words) =>
    Promise.try(() => {
      bytes = 0;
      const reply = finished(session.call(words, () => false));
      bytesMax = Infinity;
      return valueOf(replyTextOf(finished(encodeInSteps(reply, 2, session, 0))));
    });
  const asksFor = (items: number) => void (bytesMax = items > 1 ? READ_BYTES_MAX : Infinity);
  const askFieldTimes = hasDeadlines(rowOf({ type, root, page })) ? call : undefined;
  return readCollection({
    call,
    key: KEY,
    type,
    nowMs: () => nowMs,
    pageBytes: SMALL_PAGE_BYTES,
    firstPageItems: FIRST_PAGE_ITEMS,
    asksFor,
    askFieldTimes,
    producers: () => producerItems(new Stream(session, KEY)).toArray(),
  });
}

function rowOf({ type, root }: Stored): Row {
  return { type: STORED_TYPE_NAMES.indexOf(type) as RowType, value: root, expiresAtMs: 0 };
}

/**
 * Returns a session in which read-only Redis commands run locally on a saved collection. Any key name refers to that
 * collection.
 */
export function sessionOver(stored: Stored, nowMs: number): Session {
  const row = rowOf(stored);
  return sessionOverRow(() => row, stored.page, nowMs);
}

function sessionOverRow(row: () => Row, page: Stored["page"], nowMs: number): Session {
  const context: Context = {
    rows: {
      ...NO_ROWS,
      read: row,
      readDraft: row,
      readPage: (_space, _key, name) => page(name),
    },
    limits: {
      keyBytesMax: KEY_BYTES_MAX,
      valueBytesMax: VALUE_BYTES_MAX,
      pieceBytes: Infinity,
      replyBytesMax: Infinity,
    },
    ...{
      nowMs,
      random: () => 0,
      spend: () => {},
      spent: () => 0,
      publish: refuse,
      notify: refuse,
      retryAfter: refuse,
    },
  };
  return openSession(context, 0, 2);
}

function refuse(): never {
  throw new Error("a stored collection can only be read");
}

const NO_ROWS: Rows = {
  ...{ read: refuse, head: refuse, write: refuse, readPage: refuse, writePage: refuse, writeGarbage: refuse },
  missCount: () => 0,
  databases: refuse,
  useOf: refuse,
  setUse: refuse,
  ...{ readDraft: refuse, writeTimer: refuse, asExpiry: refuse },
  // No field expires while it is read.
  clock: () => ({ earliestMs: 0, latestMs: 0, skew: NO_SKEW }),
  version: () => 0,
  clockOffsetMs: () => 0,
  ...{ shareSlot: refuse, position: refuse, isUnchangedSince: refuse },
};
