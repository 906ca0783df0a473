/** A unit as the front end and the owner both see it: its making, its keys, its result and its limits. */

import { bytesFromBinary, joined, readBinary } from "../../platform/bytes.ts";
import { DATABASES_MAX } from "../../platform/spaces.ts";
import { distinct, TextSet } from "../../platform/text_map.ts";
import { type RowName, rowName } from "../rows.ts";
import type { Steps } from "../steps.ts";
import type { Args } from "../protocol/args.ts";
import { keysOf } from "./command.ts";
import { OK_BYTES, type Protocol } from "../protocol/reply.ts";
import { commandNamed } from "./table.ts";
import { Completion, type RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";
import { Reader, Writer } from "../../../proto/wire.ts";

/** The largest unit that fits into one message, with its scripts: 3 MiB of arguments and their framing. */
export const REQUEST_BYTES_MAX = (3 << 20) + (512 << 10);
/** The largest unit that is sent in parts: 1 GiB, and its framing. */
export const UPLOAD_BYTES_MAX = (1 << 30) + (64 << 20);
/** The largest request that may be a short unit. See {@link isLongRequest}. */
export const ORDINARY_BYTES_MAX = 32 << 20;
export const ORDINARY_WORDS_MAX = 50_000;
/** The most units in a batch. */
export const UNITS_MAX = 1000;

/** The most commands in a bundle. */
export const BUNDLED_MAX = 64;

/** A front end lets the event loop turn after this many commands of a MULTI. */
export const TURN_COMMANDS = 20_000;

/** The protobuf tag of `Completion.replies`, the field that is encoded first. */
const REPLIES_TAG = 10;
const LONG_REPLY_BYTES = 64 << 10;
const NO_BYTES = new Uint8Array(0);
/** The completion of a unit whose only reply is `+OK`. It is shared, and never changed. */
const BARE_OK: Completion = { replies: [OK_BYTES], aborted: false, blocked: undefined };
const MANY_OKS = bytesFromBinary(readBinary(OK_BYTES).repeat(BUNDLED_MAX));
/** An empty list that all units share. It is never changed. */
const NONE: readonly never[] = [];

/**
 * Creates a unit of these calls, which must be commands of `REDIS_COMMANDS` with valid arities. The caller sets its
 * other fields, and changes none once it has handed the unit to a lane. It has every field, so that all units have one
 * shape in V8.
 */
export function newUnit(calls: readonly Args[], db = 0, protocol: Protocol = 2): RedisUnit {
  return {
    calls,
    multi: false,
    db,
    protocol,
    watched: NONE,
    scripts: NONE,
    isMonitored: undefined,
    connection: 0,
    age: 0,
    stay: false,
    awaited: undefined,
    tracking: undefined,
    isNoTouch: undefined,
    isLong: undefined,
    replay: undefined,
    relayed: undefined,
    stringBytesMax: undefined,
    renames: undefined,
    isBundle: undefined,
    joinsReplies: undefined,
    numbersCalls: undefined,
    isLarge: undefined,
    shard: undefined,
    searchDefaults: undefined,
    typeDefaults: undefined,
    hasPlaceholder: undefined,
    endsPlaceholder: undefined,
    isLeftBehind: undefined,
  };
}

/** Returns the unit's RESP version, 2 or 3. An owner has already refused any other number. */
export function protocolOf({ protocol }: RedisUnit): Protocol {
  return protocol === 3 ? 3 : 2;
}

/** Whether the unit is long by its size alone. Its front end then does not look at all its keys. */
export function isLongRequest(bytes: number, words: number): boolean {
  return bytes > (words > ORDINARY_WORDS_MAX ? REQUEST_BYTES_MAX : ORDINARY_BYTES_MAX);
}

/** Counts the words of a unit's calls, and its watched keys. See `UnitPart.words`. */
export function wordsOf({ calls, watched }: RedisUnit): number {
  return calls.reduce((sum, { length }) => sum + length, watched.length);
}

/**
 * Encodes a unit's result. A single `+OK`, or a bundle of nothing but `+OK`, becomes zero bytes, so a batch of SETs need
 * not log its replies.
 */
export function encodeCompletion(completion: Completion, unit: RedisUnit): Uint8Array {
  const { replies, hits, misses, script, footprint } = completion;
  const isOk = unit.multi ? unit.isBundle === true && replies.length === 0 : replies[0] === OK_BYTES;
  if (isOk && (hits ?? misses ?? script ?? footprint) === undefined) return NO_BYTES;
  const hasLongReplies = replies.length > 1 && replies.some(({ length }) => length > LONG_REPLY_BYTES);
  return hasLongReplies ? joined(partsOfCompletion(completion)) : Completion.encode(completion).finish();
}

/**
 * Returns the parts of an encoded completion, without copying its replies. A `Writer` doubles its buffer, and would need
 * up to three times their size.
 */
export function partsOfCompletion(completion: Completion): Uint8Array[] {
  const parts = completion.replies.flatMap((reply) => [replyHead(reply), reply]);
  parts.push(Completion.encode({ ...completion, replies: [] }).finish());
  return parts;
}

/** Returns the protobuf tag and length that precede this reply in an encoded `Completion`, a unit's result. */
export function replyHead({ length }: Uint8Array): Uint8Array {
  return new Writer().uint32(REPLIES_TAG).uint32(length).finish();
}

/** The inverse of {@link encodeCompletion}. */
export function decodeCompletion(bytes: Uint8Array, unit: RedisUnit): Completion {
  return unit.multi || bytes.length > 0 ? Completion.decode(bytes) : BARE_OK;
}

/** Returns the bytes of all replies to a bundle of `calls` commands. See `RedisUnit.joinsReplies`. */
export function joinedReplies(replies: readonly Uint8Array[], calls: number): Uint8Array {
  if (replies.length === 0) return MANY_OKS.subarray(0, calls * OK_BYTES.length);
  return replies.length === 1 ? replies[0]! : joined(replies);
}

/**
 * Decodes the completion of a long MULTI in steps. Making the views of a million replies at once would take most of a
 * lease.
 */
export function* decodeCompletionInSteps(bytes: Uint8Array): Steps<Completion> {
  const reader = new Reader(bytes);
  const replies: Uint8Array[] = [];
  while (bytes[reader.pos] === REPLIES_TAG) {
    reader.pos++;
    if (replies.push(reader.bytes()) % TURN_COMMANDS === 0) yield;
  }
  return { ...Completion.decode(bytes.subarray(reader.pos)), replies };
}

/** The keys that the calls declare, then the watched ones, each once. */
export function declaredKeys({ db, calls, watched }: RedisUnit): RowName[] {
  if (calls.length === 1 && watched.length === 0) {
    return distinct(keysOfCall(calls[0]!).map((key) => rowName(db, key)));
  }
  const keys: RowName[] = [];
  for (const args of calls) {
    if (
      commandNamed(args[0])?.selectsDatabase && /^\d{1,5}$/.test(args[1] ?? "") &&
      Number(args[1]) < DATABASES_MAX
    ) {
      db = Number(args[1]);
    }
    for (const key of keysOfCall(args)) keys.push(rowName(db, key));
  }
  for (const { db, key } of watched) keys.push(rowName(db, readBinary(key)));
  return distinct(keys);
}

/** Whether {@link declaredKeys} has more than this many. For a single call it looks no further than that. */
export function declaresMoreThan(unit: RedisUnit, count: number): boolean {
  if (unit.calls.length !== 1 || unit.watched.length > 0) return declaredKeys(unit).length > count;
  const seen = new TextSet();
  return keysOfCall(unit.calls[0]!).some((key) => seen.add(key).size > count);
}

/** The keys that one call declares. */
export function keysOfCall(args: Args): readonly string[] {
  const command = commandNamed(args[0]);
  return command === undefined ? [] : keysOf(command, args);
}

/** Returns the first key that the unit declares, or "" if it declares none. */
export function firstKeyOf({ calls }: RedisUnit): string {
  for (const args of calls) {
    const key = keysOfCall(args)[0];
    if (key !== undefined) return key;
  }
  return "";
}
