/** Published messages are logged with their unit, so that the slot's next owner can send what its predecessor could not. */

import { type Effect, RowType, Space } from "../keyspace/rows.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import type { Message } from "./batch.ts";
import type { SlotParts } from "./slot.ts";
import { LoggedMessages } from "../../proto/gen/kv/v1/txn.ts";

/**
 * The key of the row in `Space.Replies` that has the slot's most recently published messages. It cannot collide with a
 * client ID, since none is this short.
 */
export const MESSAGES_KEY = "messages";

/** The most bytes of published messages that the commit record of a large unit holds. */
export const LOGGED_BYTES_MAX = 2 << 20;
/**
 * An LSN that no log reaches. Each record with published messages names the LSN of the previous one; this value there
 * tells readers that messages are missing.
 */
const NO_RECORD = Number.MAX_SAFE_INTEGER;

/** Returns the approximate size of a published message in a record. */
export function bytesOfMessage({ channel, payload }: Message): number {
  return channel.length + payload.length + 16;
}

/**
 * Returns the row that logs the published messages with the next record. It names the previous such record, so a reader
 * can tell whether it has missed one.
 */
export function messagesRow({ engine, owner }: SlotParts, published: readonly Message[]): Effect {
  const previous = owner.appender.pending.lastOfRow(Space.Replies, MESSAGES_KEY)?.lsn ??
    engine.rowInfo(owner.slot, Space.Replies, MESSAGES_KEY)?.version ?? 0;
  return rowOf(previous, published);
}

/**
 * Returns the row that logs a large unit's published messages. If they do not fit, they are left out and the chain is
 * broken, so a front end that misses them learns of a gap.
 */
export function largeMessagesRow(parts: SlotParts, published: readonly Message[]): Effect {
  const bytes = published.reduce((sum, message) => sum + bytesOfMessage(message), 0);
  return bytes <= LOGGED_BYTES_MAX ? messagesRow(parts, published) : rowOf(NO_RECORD, []);
}

function rowOf(previous: number, published: readonly Message[]): Effect {
  const messages = published.map(({ channel, payload, isSharded }) => (
    { channel: bytesFromBinary(channel), payload: bytesFromBinary(payload), isSharded }
  ));
  const row = {
    type: RowType.String,
    value: LoggedMessages.encode({ previous, messages }).finish(),
    expiresAtMs: 0,
  };
  return { space: Space.Replies, key: MESSAGES_KEY, row, expired: false };
}
