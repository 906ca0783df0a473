/** Checks and converts the keys, values and TTLs that callers pass. */

import { bytesFromText, copyOf } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { SESSION_TTL_MS_MAX, TTL_MS_MAX } from "../platform/limits.ts";
import { MESSAGE_BYTES_MAX } from "../rpc/messages.ts";

/** The bytes of a request message that are set aside for everything but its key and value. */
const MESSAGE_OVERHEAD_BYTES = 1024;

/**
 * Throws if the key is empty, or if key and value do not fit into one message. Servers have their own limits, but a
 * message that the transport refuses would break the stream for all calls.
 */
export function checkSizes(key: Uint8Array, value: Uint8Array, what = "the key with its value"): void {
  if (key.length === 0) throw new KvError("invalid", "the key is empty: a key has at least 1 byte");
  const bytes = key.length + value.length;
  const bytesMax = MESSAGE_BYTES_MAX - MESSAGE_OVERHEAD_BYTES;
  if (bytes <= bytesMax) return;
  const message = `${what} has ${bytes} bytes: at most ${bytesMax} are allowed`;
  throw new KvError("too-large", message);
}

/**
 * Returns the bytes of a key or value. They are a copy, because the caller may reuse its buffer before they are sent.
 */
export function bytesOf(data: string | Uint8Array): Uint8Array {
  if (typeof data === "string") return bytesFromText(data);
  if (ArrayBuffer.isView(data) && data.BYTES_PER_ELEMENT === 1) return copyOf(data);
  throw new KvError("invalid", "a key or value must be a string or a Uint8Array");
}

/** Checks a TTL, and rounds it up to whole milliseconds. Returns 0 for no TTL. */
export function checkedTtlMs(ttlMs: number | undefined): number {
  if (ttlMs === undefined) return 0;
  if (ttlMs > 0 && ttlMs <= TTL_MS_MAX) return Math.ceil(ttlMs);
  throw new KvError("invalid", `ttlMs ${ttlMs} is not a number of milliseconds above 0, up to 100 years`);
}

/** Throws unless a session can have this TTL. */
export function checkSessionTtl(ttlMs: number | undefined): void {
  if (ttlMs === undefined || (ttlMs > 0 && ttlMs <= SESSION_TTL_MS_MAX)) return;
  throw new KvError("invalid", `a session's TTL must be above 0 and at most a day, and ${ttlMs} ms is not`);
}

/** Returns `db` if it can be the number of a database, and throws otherwise. The cluster has the upper limit. */
export function checkedDatabase(db: number): number {
  if (db === db >>> 0) return db;
  throw new KvError("invalid", `${db} is not the number of a database`);
}
