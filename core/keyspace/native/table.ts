/**
 * The commands on single keys, and their table. To add one, write its function and its row here: dispatch, rights, limits,
 * deduplication and metrics follow from the row.
 */

import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { VALUE_BYTES_MAX } from "../../platform/limits.ts";
import {
  type Command,
  type Condition,
  type Decision,
  keep,
  type KeyView,
  remove,
  retime,
  store,
  type WriteArguments,
  type WriteView,
} from "./command.ts";
import { Refusal } from "../context.ts";
import { RowType, TYPE_NAMES } from "../rows.ts";
import { PagedString } from "../tree/paged_string.ts";
import { type Condition as WireCondition, OperationKind, Outcome } from "../../../proto/gen/kv/v1/kv.ts";

export const COMMANDS = {
  get: { name: "get", code: OperationKind.GET, access: "read", run: get },
  put: { name: "put", code: OperationKind.PUT, access: "write", hashTag: 1, run: put },
  delete: {
    name: "delete",
    code: OperationKind.DELETE,
    access: "write",
    removesOnly: true,
    hashTag: 0,
    run: del,
  },
  add: { name: "add", code: OperationKind.ADD_NUMBER, access: "write", hashTag: 2, run: add },
  transaction: { name: "transaction", code: OperationKind.TRANSACTION, access: "write" },
  "read-transaction": { name: "read-transaction", code: OperationKind.READ_TRANSACTION, access: "read" },
  expire: { name: "expire", code: OperationKind.EXPIRE, access: "write", run: expire },
  "put-keeping-ttl": {
    name: "put-keeping-ttl",
    code: OperationKind.PUT_KEEPING_TTL,
    access: "write",
    run: putKeepingTtl,
  },
  "open-session": { name: "open-session", code: OperationKind.OPEN_SESSION, access: "write", action: "open" },
  "renew-session": {
    name: "renew-session",
    code: OperationKind.RENEW_SESSION,
    access: "write",
    action: "renew",
  },
  "close-session": {
    name: "close-session",
    code: OperationKind.CLOSE_SESSION,
    access: "write",
    action: "close",
  },
} as const satisfies Record<string, Command>;

const BY_CODE: (Command | undefined)[] = [];
for (const command of Object.values(COMMANDS)) BY_CODE[command.code] = command;

/** The command with this wire number; undefined if a newer client asks for one that this server lacks. */
export function commandOf(code: number): Command | undefined {
  return BY_CODE[code];
}

function get(view: KeyView): Uint8Array | undefined {
  if (view.type === RowType.String) return view.value();
  if (view.type !== RowType.PagedString) throw notAString(view.type);
  try {
    return nativeValue(PagedString.stored(view.value()!, (name) => view.page(name)));
  } catch (error) {
    throw error instanceof Refusal ? new KvError(error.code, error.message, { reason: error.reason }) : error;
  }
}

/** Reads a paged string for a native reply. Throws if it is too long for that, or damaged. */
export function nativeValue(string: PagedString): Uint8Array {
  if (string.length <= VALUE_BYTES_MAX) return string.read();
  throw new Refusal(
    "too-large",
    `the value has ${string.length} bytes, over the limit of ${VALUE_BYTES_MAX} for a get; use a Redis client for it`,
  );
}

/** The error of a native read that finds a collection. */
export function notAString(type: RowType): KvError {
  return new KvError(
    "refused",
    `the key holds a ${TYPE_NAMES[type]}, not a string; use a Redis client for it`,
  );
}

function put(view: WriteView, { value, condition, ttlMs }: WriteArguments): Decision {
  if (!holds(condition, view)) return conditionFailed(view);
  return store(view.version === 0 ? Outcome.CREATED : Outcome.UPDATED, value, view.expiryAfter(ttlMs));
}

function putKeepingTtl(view: WriteView, { value, condition, ttlMs }: WriteArguments): Decision {
  if (ttlMs !== 0) throw new KvError("invalid", "a put that keeps the TTL cannot set one; nothing was done");
  if (!holds(condition, view)) return conditionFailed(view);
  return view.version === 0
    ? store(Outcome.CREATED, value, 0)
    : store(Outcome.UPDATED, value, view.expiresAtMs);
}

/** Stores the key's row again with another expiry. It needs the new version: backups skip a row whose version they have. */
function expire(view: WriteView, { condition, ttlMs }: WriteArguments): Decision {
  if (!holds(condition, view)) return conditionFailed(view);
  if (view.version === 0) return keep(Outcome.NOT_FOUND);
  const expiresAtMs = view.expiryAfter(ttlMs);
  return view.type === RowType.String
    ? store(Outcome.UPDATED, view.value()!, expiresAtMs)
    : retime(Outcome.UPDATED, expiresAtMs);
}

function del(view: WriteView, { condition }: WriteArguments): Decision {
  if (!holds(condition, view)) return conditionFailed(view);
  return view.version === 0 ? keep(Outcome.NOT_FOUND) : remove(Outcome.DELETED);
}

/**
 * Adds a number to the key's integer value. A missing value counts as 0 and gets the TTL; an existing one keeps its
 * expiry.
 */
function add(view: WriteView, { value, condition, ttlMs }: WriteArguments): Decision {
  if (!holds(condition, view)) return conditionFailed(view);
  const sum = integerIn("value", get(view)) + integerIn("number to add", value);
  if (!Number.isSafeInteger(sum)) {
    throw new KvError("invalid", `the sum would be beyond ±${Number.MAX_SAFE_INTEGER}; nothing was done`);
  }
  const text = bytesFromBinary(String(sum));
  return store(Outcome.ADDED, text, view.version > 0 ? view.expiresAtMs : view.expiryAfter(ttlMs), text);
}

/**
 * Converts a condition from its wire form. Throws a `KvError` for one that this server would otherwise ignore or
 * misread.
 */
export function conditionFrom(condition: WireCondition | undefined): Condition {
  if (condition === undefined) return undefined;
  const { kind } = condition;
  if (kind === undefined) {
    throw new KvError("invalid", "the write has a condition that this server does not know");
  }
  if (kind.$case === "version") return { version: kind.version };
  if (kind.absent) return { absent: true };
  throw new KvError(
    "invalid",
    "the condition is absent: false; send absent: true, a version, or no condition",
  );
}

/** Whether a key of this version meets the condition. */
export function holds(condition: Condition, { version }: Pick<KeyView, "version">): boolean {
  if (condition === undefined) return true;
  return "absent" in condition ? version === 0 : version === condition.version && version > 0;
}

/**
 * The longest current value, in bytes, that is sent back when a conditional write fails. Many longer ones in flight
 * would fill the memory.
 */
const RETURNED_BYTES_MAX = 4096;

function conditionFailed(view: KeyView): Decision {
  const value = view.type === RowType.String ? view.value() : undefined;
  return keep(
    Outcome.CONDITION_FAILED,
    value !== undefined && value.length <= RETURNED_BYTES_MAX ? value : undefined,
  );
}

const INTEGER = /^-?(0|[1-9]\d{0,15})$/;

function integerIn(what: string, text: Uint8Array | undefined): number {
  if (text === undefined) return 0;
  // A longer text is no safe integer, and may be very long.
  const digits = readBinary(text, 0, Math.min(text.length, 20));
  const number = INTEGER.test(digits) ? Number(digits) : NaN;
  if (Number.isSafeInteger(number)) return number;
  const cause = digits !== digits.trim() && INTEGER.test(digits.trim())
    ? "has whitespace or a line end around its digits; store the digits alone (printf, not echo)"
    : `is not a decimal integer within ±${Number.MAX_SAFE_INTEGER}`;
  throw new KvError("invalid", `the ${what} ${cause}; nothing was done`);
}
