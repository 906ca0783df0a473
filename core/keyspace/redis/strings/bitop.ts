/** BITOP: combines strings bit by bit. It works on words of 32 bits, in windows of the result. */

import { checkHeldBytes } from "../../context.ts";
import type { Steps } from "../../steps.ts";
import { deleteKey, readAll } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole, keysAt } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import { overwriteString, StringValue } from "./value.ts";

const WINDOW_BYTES = 64 << 10;

/**
 * The shared buffer for the window (a fixed-size range of bytes) of the source string that BITOP is combining. Its
 * content is valid until the next pause. V8 reads a constant array fastest.
 */
const loaded = new Int32Array(WINDOW_BYTES / 4);
const loadedBytes = new Uint8Array(loaded.buffer);

/** Combines the source bytes in the shared buffer `loaded` into `result`, by a bitwise operator such as AND. */
type Combine = (result: Int32Array) => void;

// Each operation has its own loop: one loop that called a function for each word would take several times as long.
const and: Combine = (result) => {
  for (let i = 0, { length } = result; i < length; i++) result[i]! &= loaded[i]!;
};
const or: Combine = (result) => {
  for (let i = 0, { length } = result; i < length; i++) result[i]! |= loaded[i]!;
};
const xor: Combine = (result) => {
  for (let i = 0, { length } = result; i < length; i++) result[i]! ^= loaded[i]!;
};
const andNot: Combine = (result) => {
  for (let i = 0, { length } = result; i < length; i++) result[i]! &= ~loaded[i]!;
};
const not: Combine = (result) => {
  for (let i = 0, { length } = result; i < length; i++) result[i] = ~loaded[i]!;
};

/**
 * Copies the range of bytes that BITOP is working on, from the source string with this index, into the shared buffer
 * `loaded`.
 */
type Load = (source: number) => void;

/**
 * One operator of BITOP. It computes a range of bytes of the result, which begins as zeros, from the same range of each
 * source string.
 */
type Operation = (result: Int32Array, load: Load, sources: number) => Steps<void>;

function* fold(combine: Combine, result: Int32Array, load: Load, from: number, to: number): Steps<void> {
  for (let source = from; source < to; source++) {
    load(source);
    combine(result);
    yield;
  }
}

/** Returns the operation that starts with the first source, and combines each of the others into it. */
function fromFirst(combine: Combine): Operation {
  return (result, load, sources) => {
    load(0);
    result.set(loaded.subarray(0, result.length));
    return fold(combine, result, load, 1, sources);
  };
}

/** Returns the operation that ORs all sources but the first, and then combines the first into the result. */
function fromOthers(combine: Combine): Operation {
  return function* (result, load, sources) {
    yield* fold(or, result, load, 1, sources);
    load(0);
    combine(result);
  };
}

/** The bits that exactly one source has. */
function* one(result: Int32Array, load: Load, sources: number): Steps<void> {
  const seen = new Int32Array(result.length);
  for (let source = 0; source < sources; source++) {
    load(source);
    for (let i = 0; i < result.length; i++) {
      result[i] = result[i]! & ~loaded[i]! | loaded[i]! & ~seen[i]!;
      seen[i]! |= loaded[i]!;
    }
    yield;
  }
}

/**
 * Copies `size` bytes of one of BITOP's source strings, from offset `from` on, into the shared buffer `loaded`. Bytes
 * that the string lacks are zeros.
 */
function loadWindow(source: StringValue, from: number, size: number): void {
  let end = 0;
  for (const { at, bytes } of source.extents(from, from + size)) {
    if (at - from > end) loadedBytes.fill(0, end, at - from);
    loadedBytes.set(bytes, at - from);
    end = at - from + bytes.length;
  }
  loadedBytes.fill(0, end, size);
}

const OPERATIONS = new Map<string, Operation>([
  ["and", fromFirst(and)],
  ["or", fromFirst(or)],
  ["xor", fromFirst(xor)],
  ["not", (result, load) => fold(not, result, load, 0, 1)],
  ["diff", fromFirst(andNot)],
  ["diff1", fromOthers(andNot)],
  ["andor", fromOthers(and)],
  ["one", one],
]);
const WITH_TWO_SOURCES = ["diff", "diff1", "andor"];

function parseOperation(args: Args): Operation {
  const name = args[1]!.toLowerCase();
  const operation = OPERATIONS.get(name);
  if (operation === undefined) throw syntaxError();
  if (name === "not" && args.length !== 4) {
    throw new CommandError("ERR BITOP NOT must be called with a single source key.");
  }
  if (WITH_TWO_SOURCES.includes(name) && args.length === 4) {
    throw new CommandError(`ERR BITOP ${name.toUpperCase()} must be called with at least two source keys.`);
  }
  return operation;
}

function* bitop(session: Session, args: Args): Steps<Reply> {
  const operation = parseOperation(args);
  const key = args[2]!;
  const sources = (yield* readAll(session, args.slice(2))).slice(1).map((row, i) =>
    new StringValue(session, args[3 + i]!, row)
  );
  const length = sources.reduce((longest, source) => Math.max(longest, source.length), 0);
  if (length === 0) {
    deleteKey(session, key);
    return 0;
  }
  checkHeldBytes(session, length);
  session.spend(0, length);
  const value = new Uint8Array(4 * Math.ceil(length / 4));
  for (let from = 0; from < length; from += WINDOW_BYTES) {
    const size = Math.min(WINDOW_BYTES, value.length - from);
    const load: Load = (source) => {
      session.spend(size >> 10);
      loadWindow(sources[source]!, from, size);
    };
    yield* operation(new Int32Array(value.buffer, from, size / 4), load, sources.length);
    yield session.spend(size >> 11);
  }
  yield* overwriteString(session, key, value.subarray(0, length)) ?? [];
  session.notify("$", "set", session.db, key);
  return length;
}

export const BITOP_COMMAND: RedisCommand = {
  name: "bitop",
  arity: -4,
  flags: ["write", "denyoom"],
  keys: [2, -1, 1],
  group: "bitmap",
  keySpecs: [keysAt(2, KeyRole.Overwrite), keysAt(3, KeyRole.Read, "rest")],
  run: bitop,
};
