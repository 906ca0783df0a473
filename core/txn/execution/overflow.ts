/**
 * Overflow records let an ordinary run store and return long values, though each record stays small. Data that no
 * stored row refers to yet (pages under new IDs, and the reply) goes into records of its own, in the same turn and just
 * before the run's record.
 *
 * A log loses only its end. If it loses the run's record, the pages are garbage-collected, since each overflow record
 * lists its pages in a garbage row that only the run's record deletes. The parts of the reply expire.
 */

import { garbageFor, OPAQUE } from "../../keyspace/tree/garbage.ts";
import { type Effect, RowType, Space } from "../../keyspace/rows.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { ID_BYTES } from "../../keyspace/tree/names.ts";
import { decodeUint, NUMBER_BYTES } from "../../keyspace/tree/page.ts";
import { assert } from "../../platform/assert.ts";
import type { Overlay } from "./overlay.ts";
import { bytesOf, type SlotParts } from "../slot.ts";

/**
 * The most bytes in a run's overflow records, the extra log records for long values that do not fit into its own. It
 * allows for 32 MiB of values, and their rows' overhead.
 */
export const OVERFLOW_BYTES_MAX = 33 << 20;
/**
 * The size of an overflow record (an extra log record for a run's long values), as a multiple of the setting
 * `pieceBytes`. A run of up to twice that size writes none.
 */
const RECORD_PIECES = 4;
/** The most extra log records over which a run's long values are spread, however small the setting `pieceBytes` is. */
const RECORDS_MAX = 64;
/**
 * The marker byte that begins a logged reply which is too long for one row, and so is split over several. No protobuf
 * message begins with it. The next two bytes are the number of those rows.
 */
const IN_PARTS = 0;
const REPLY_PARTS_MAX = 1024;
/** The bytes of a stored reply that are read without a pause. Each further part is read in a step of its own. */
const READ_AT_ONCE_BYTES = 4 << 20;

/**
 * Returns how many bytes of the overlay and of the logged replies can go into overflow records, and so need no room in
 * the run's record.
 */
export function overflowBytes(parts: SlotParts, overlay: Overlay, replyBytes: number): number {
  const pages = overlay.split(parts.owner.slot).own.filter((effect) => overlay.isUnlinked(effect));
  const bytes = pages.reduce((sum, page) => sum + bytesOf(page), replyBytes);
  return bytes <= OVERFLOW_BYTES_MAX ? bytes : 0;
}

/**
 * Appends a run's new pages and long reply as extra log records, if they are too large for one. Returns the effects
 * that remain for the run's own record. The caller must append that next, or fail the batch: a further run would draw
 * the same page IDs.
 *
 * @param own the overlay's effects on this slot
 * @param reply the row that keeps the batch's reply for an inquiry
 * @param otherBytes the size of all else that the run's own record will hold
 */
export function writeOverflow(
  parts: SlotParts,
  overlay: Overlay,
  own: Effect[],
  reply: Effect | undefined,
  otherBytes: number,
): Effect[] {
  const { owner: { appender }, config: { pieceBytes } } = parts;
  const bytes = overlay.bytes + otherBytes + (reply === undefined ? 0 : bytesOf(reply));
  if (bytes <= 2 * RECORD_PIECES * pieceBytes) {
    if (reply !== undefined) own.push(reply, ...staleParts(parts, reply.key, 0));
    return own;
  }
  const recordBytes = Math.max(RECORD_PIECES * pieceBytes, Math.ceil(bytes / RECORDS_MAX));
  const rest = own.filter((effect) => !overlay.isUnlinked(effect));
  const records: Effect[][] = [];
  for (const pages of inGroups(own.filter((effect) => overlay.isUnlinked(effect)), recordBytes)) {
    const intents = intentsFor(pages);
    records.push([...pages, ...intents]);
    for (const intent of intents) rest.push({ ...intent, row: undefined });
  }
  if (reply !== undefined) {
    const split = splitReply(parts, reply, recordBytes);
    records.push(...split.overflow.map((part) => [part]));
    rest.push(...split.rest);
  }
  const mayUseReserve = !overlay.grows();
  const lsns = records.map((effects) => appender.appendEffects(() => effects, mayUseReserve));
  assert(lsns.every((lsn, i) => lsn === lsns[0]! + i), "a log loses no record within a turn");
  return rest;
}

/**
 * Splits the row that stores a long reply into parts. Returns the parts as `overflow`, each for a log record of its
 * own, and as `rest` the effects for the unit's own record.
 */
export function splitReply(
  parts: SlotParts,
  reply: Effect,
  partBytes: number,
): { overflow: Effect[]; rest: Effect[] } {
  const bytes = bytesOf(reply);
  const isLong = bytes > Math.min(partBytes, parts.config.pieceBytes) >> 4;
  const overflow = isLong ? partsOf(reply, Math.max(partBytes, Math.ceil(bytes / REPLY_PARTS_MAX))) : [];
  const value = Uint8Array.of(IN_PARTS, overflow.length & 0xff, overflow.length >> 8);
  const head = isLong ? { ...reply, row: { ...reply.row!, value } } : reply;
  return { overflow, rest: [head, ...staleParts(parts, reply.key, overflow.length)] };
}

/** Reads a client's committed reply row, and joins its parts. Returns undefined if the reply is no longer kept. */
export function* readReply(
  { engine, owner: { slot } }: SlotParts,
  clientId: string,
): Steps<Uint8Array | undefined> {
  const head = engine.readRow(slot, Space.Replies, clientId);
  if (head?.value[0] !== IN_PARTS) return head?.value;
  const names = Array.from({ length: head.value[1]! | head.value[2]! << 8 }, (_, i) => partName(clientId, i));
  const sizes = names.map((name) => engine.rowInfo(slot, Space.Replies, name)?.valueBytes ?? 0);
  const whole = new Uint8Array(sizes.reduce((sum, size) => sum + size, 0));
  let at = 0;
  for (const name of names) {
    if (at > READ_AT_ONCE_BYTES) yield;
    const part = engine.readUncached(slot, name, Space.Replies);
    // A newer part belongs to the client's next batch.
    if (part === undefined || part.version > head.version) return undefined;
    whole.set(part.value, at);
    at += part.value.length;
  }
  return whole;
}

function inGroups(effects: readonly Effect[], groupBytes: number): Effect[][] {
  const groups: Effect[][] = [];
  let bytes = Infinity;
  for (const effect of effects) {
    if (bytes >= groupBytes) {
      groups.push([]);
      bytes = 0;
    }
    groups.at(-1)!.push(effect);
    bytes += bytesOf(effect);
  }
  return groups;
}

/**
 * Returns rows of `Space.Garbage` that list these new pages for deletion in the background. They keep the pages from
 * leaking if the record that links them to their key is lost. Their keys end in `+`, to differ from those that the run
 * itself writes in that space.
 */
export function intentsFor(pages: readonly Effect[]): Effect[] {
  return [...Map.groupBy(pages, ({ key }) => key.slice(0, ID_BYTES))].map(([id, ofId]) => {
    const subtrees = ofId.map(({ key }) => ({
      height: OPAQUE,
      number: decodeUint(key, ID_BYTES, NUMBER_BYTES),
    }));
    const { name, value } = garbageFor(id, subtrees);
    const row = { type: RowType.String, value, expiresAtMs: 0 };
    return { space: Space.Garbage, key: `${name}+`, row, expired: false };
  });
}

function partName(clientId: string, index: number): string {
  return clientId + String.fromCharCode(index & 0xff, index >> 8);
}

function partsOf(reply: Effect, partBytes: number): Effect[] {
  const row = reply.row!;
  return Array.from({ length: Math.ceil(row.value.length / partBytes) }, (_, i) => ({
    ...reply,
    key: partName(reply.key, i),
    row: { ...row, value: row.value.subarray(i * partBytes, (i + 1) * partBytes) },
  }));
}

/** Returns the effects that delete the parts of the client's previous reply, from index `from` on. */
function staleParts({ owner }: SlotParts, clientId: string, from: number): Effect[] {
  for (const deletes: Effect[] = [];;) {
    const key = partName(clientId, from + deletes.length);
    if (owner.appender.head(Space.Replies, key).row === undefined) return deletes;
    deletes.push({ space: Space.Replies, key, row: undefined, expired: false });
  }
}
