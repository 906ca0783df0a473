/** DUMP: a key's value in Redis' format, so that it can move either way. */

import { FIELD_TTLS_VERSION, RDB_VERSION, RELEASES_VERSION, ValueType } from "../../rdb/format.ts";
import { encodeByte, encodeLength } from "../../rdb/output.ts";
import { sealPayload } from "../../rdb/payload.ts";
import { checkHeldBytes } from "../context.ts";
import { isModuleTypeName, RowType, TYPE_NAMES } from "../rows.ts";
import { type CollectionType, type CoreType, inRuns, type Item, itemOfRecord } from "../transit/parts.ts";
import { windowItems } from "../serial/window.ts";
import type { Encoder } from "../transit/encoder.ts";
import { needsExtendedEncoding, StreamEncoder } from "../serial/write_stream.ts";
import { encoderFor } from "../serial/write_values.ts";
import { asSteps, collected, type Steps } from "../steps.ts";
import { openCollection, StoredCollection } from "./collection.ts";
import type { Args } from "../protocol/args.ts";
import type { RedisCommand, Session } from "./command.ts";
import { Hash } from "./hashes/hash.ts";
import { MemberMap } from "./members/collection.ts";
import { formatDouble } from "../protocol/numbers.ts";
import type { Reply } from "../protocol/reply.ts";
import { MODULE_RECORDS } from "./module_records.ts";
import { Group, isReleased, type Pending } from "./streams/group.ts";
import { formatId } from "./streams/ids.ts";
import { Producers } from "./streams/producers.ts";
import { Stream } from "./streams/stream.ts";
import { decodeWords } from "./streams/words.ts";
import { StringValue } from "./strings/value.ts";
import { SortedSet } from "./zsets/sorted_set.ts";

const member = (...words: string[]): Item => ({ section: "members", words });

function* hashItems(session: Session, key: string): Generator<Item> {
  const hash = Hash.at(session, key);
  for (const { name, value } of hash) {
    const atMs = hash.expiryOf(name);
    yield { section: "members", words: [name, value], expiresMs: atMs < Infinity ? atMs : undefined };
  }
}

/**
 * Yields a stream's groups, each followed by its consumers and pending entries. The encoder needs no stricter order.
 */
export function* groupItems(stream: Stream): Generator<Item> {
  for (const group of Group.all(stream)) {
    yield { section: "groups", words: [group.name, formatId(group.lastId), `${group.entriesRead ?? ""}`] };
    for (const { name, seenMs, activeMs } of group.consumers()) {
      yield { section: "consumers", words: [group.name, name], seenMs, activeMs };
    }
    for (const pending of group.pendingRange()) if (!isReleased(pending)) yield pendingItem(group, pending);
    for (const pending of group.isOrderedByTime ? group.pendingByTime() : []) {
      if (!isReleased(pending)) break;
      yield pendingItem(group, pending);
    }
  }
}

export function pendingItem(group: Group, pending: Pending): Item {
  const { consumer, id, deliveredMs, deliveries } = pending;
  const words = [group.name, consumer.name, formatId(id), `${deliveredMs}`, `${deliveries}`];
  return { section: "pending", words, isReleased: isReleased(pending) };
}

/** The messages that XADD IDMP remembers. No command lists them. */
export function producerItems(stream: Stream): IteratorObject<Item> {
  return new Producers(stream).messages().map(({ producer, iid, id }) => (
    { section: "producers", words: [producer, iid, formatId(id)] }
  ));
}

function* streamItems(session: Session, key: string): Generator<Item> {
  const stream = new Stream(session, key);
  yield* groupItems(stream);
  yield* windowItems(new Producers(stream).window);
  yield* producerItems(stream);
  for (const { key: id, value } of stream.entries.ascending()) {
    yield { section: "entries", words: [formatId(id), ...decodeWords(value)] };
  }
  yield stateItem(stream);
}

export function stateItem(stream: Stream): Item {
  return {
    section: "state",
    words: [formatId(stream.lastId), `${stream.added}`, formatId(stream.maxDeletedId)],
  };
}

/** For each of Redis' own types, a function that yields all items of a key. */
export const ITEMS: Readonly<Record<CoreType, (session: Session, key: string) => Iterable<Item>>> = {
  hash: hashItems,
  list: (session, key) =>
    openCollection(session, key, RowType.List).tree.ascending().map(({ value }) => member(value)),
  set: (session, key) =>
    Iterator.from(MemberMap.open(session, key, RowType.Set)).map(({ name }) => member(name)),
  zset: (session, key) =>
    Iterator.from(SortedSet.open(session, key)).map(({ name, score }) => member(name, formatDouble(score))),
  stream: streamItems,
};

/** The bytes of a payload that are copied, and added to its checksum, for 1 of fuel. */
export const PAYLOAD_BYTES_PER_FUEL = 128;

function sealed(session: Session, content: readonly (string | Uint8Array)[], version: number): Steps<Reply> {
  session.spend(0, content.reduce((sum, { length }) => sum + length, 0));
  return sealPayload(content, version, (bytes) => session.spend(bytes / PAYLOAD_BYTES_PER_FUEL));
}

function* dump(session: Session, [, key = ""]: Args): Steps<Reply> {
  const row = session.rows.read(session.db, key);
  if (row === undefined) return null;
  if (row.type === RowType.String || row.type === RowType.PagedString) {
    const string = new StringValue(session, key, row);
    checkHeldBytes(session, string.length);
    const value = yield* asSteps(string.readForReply());
    return yield* sealed(
      session,
      [encodeByte(ValueType.String), encodeLength(value.length), value],
      RDB_VERSION,
    );
  }
  const type = TYPE_NAMES[row.type] as CollectionType;
  yield* new StoredCollection(session, key, row.type, row).checkRoomFor() ?? [];
  const items = isModuleTypeName(type)
    ? (yield* MODULE_RECORDS[type](session, key, row)).map(itemOfRecord)
    : yield* collected(ITEMS[type](session, key));
  const firstMs = items.reduce((least, { expiresMs = Infinity }) => Math.min(least, expiresMs), Infinity);
  const isExtended = items.some(needsExtendedEncoding);
  const encoder: Encoder = isExtended
    ? new StreamEncoder(session.nowMs, true)
    : encoderFor(type, session.nowMs, firstMs < Infinity ? firstMs : undefined);
  const texts = yield* collected(
    inRuns(items).map((run) => {
      session.spend(4 * run.length);
      return encoder.encode(run);
    }),
  );
  return yield* sealed(
    session,
    [encodeByte(encoder.code), encoder.head, ...texts, ...encoder.tail?.() ?? []],
    isExtended ? RELEASES_VERSION : firstMs < Infinity ? FIELD_TTLS_VERSION : RDB_VERSION,
  );
}

export const DUMP_COMMAND: RedisCommand = {
  name: "dump",
  needsOwner: true,
  arity: 2,
  flags: ["readonly"],
  keys: [1, 1, 1],
  group: "generic",
  run: dump,
};
