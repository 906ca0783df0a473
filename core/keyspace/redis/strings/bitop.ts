/** BITOP: combines strings bit by bit. It works on words of 32 bits, in windows of the result. */

import type { Steps } from "../../steps.ts";
import { deleteKey, readAll } from "../access.ts";
import type { Args, RedisCommand, Session } from "../command.ts";
import { syntaxError } from "../errors.ts";
import { CommandError, type Reply } from "../reply.ts";
import { overwriteString, StringValue } from "./value.ts";

const WINDOW_BYTES = 64 << 10;

/** Changes `result` by the words of `source`. Both have the same length. */
type Combine = (result: Int32Array, source: Int32Array) => void;

// Each has its own loop: one loop that called a function for each word would take several times as long.
const and: Combine = (result, source) => {
  for (let i = 0; i < result.length; i++) result[i]! &= source[i]!;
};
const or: Combine = (result, source) => {
  for (let i = 0; i < result.length; i++) result[i]! |= source[i]!;
};
const xor: Combine = (result, source) => {
  for (let i = 0; i < result.length; i++) result[i]! ^= source[i]!;
};
const andNot: Combine = (result, source) => {
  for (let i = 0; i < result.length; i++) result[i]! &= ~source[i]!;
};
const not: Combine = (result, source) => {
  for (let i = 0; i < result.length; i++) result[i] = ~source[i]!;
};

/** One window of the sources. The words that it returns are valid until its next call. */
type Read = (source: number) => Int32Array;

/** Computes a window of the result, which begins as zeros. */
type Operation = (result: Int32Array, read: Read, sources: number) => Steps<void>;

function* fold(combine: Combine, result: Int32Array, read: Read, from: number, to: number): Steps<void> {
  for (let source = from; source < to; source++) yield combine(result, read(source));
}

/** The first source, changed by each of the others. */
function fromFirst(combine: Combine): Operation {
  return (result, read, sources) => {
    result.set(read(0));
    return fold(combine, result, read, 1, sources);
  };
}

/** The bits of any of the others, changed by the first source. */
function fromOthers(combine: Combine): Operation {
  return function* (result, read, sources) {
    yield* fold(or, result, read, 1, sources);
    combine(result, read(0));
  };
}

/** The bits that exactly one source has. */
function* one(result: Int32Array, read: Read, sources: number): Steps<void> {
  const seen = new Int32Array(result.length);
  for (let source = 0; source < sources; source++) {
    const words = read(source);
    for (let i = 0; i < result.length; i++) {
      result[i] = result[i]! & ~words[i]! | words[i]! & ~seen[i]!;
      seen[i]! |= words[i]!;
    }
    yield;
  }
}

const OPERATIONS = new Map<string, Operation>([
  ["and", fromFirst(and)],
  ["or", fromFirst(or)],
  ["xor", fromFirst(xor)],
  ["not", (result, read) => fold(not, result, read, 0, 1)],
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
  const sources = readAll(session, args.slice(2)).slice(1).map((row, i) =>
    new StringValue(session, args[3 + i]!, row)
  );
  const length = sources.reduce((longest, source) => Math.max(longest, source.length), 0);
  if (length === 0) {
    deleteKey(session, key);
    return 0;
  }
  session.spend(length >> 11, length);
  const value = new Uint8Array(4 * Math.ceil(length / 4));
  const scratch = new Uint8Array(Math.min(WINDOW_BYTES, value.length));
  for (let from = 0; from < length; from += WINDOW_BYTES) {
    const size = Math.min(WINDOW_BYTES, value.length - from);
    const read: Read = (source) => {
      session.spend(size >> 10);
      scratch.fill(0);
      for (const { at, bytes } of sources[source]!.extents(from, from + size)) scratch.set(bytes, at - from);
      return new Int32Array(scratch.buffer, 0, size / 4);
    };
    yield* operation(new Int32Array(value.buffer, from, size / 4), read, sources.length);
    yield;
  }
  overwriteString(session, key, value.subarray(0, length));
  session.notify("$", "set", session.db, key);
  return length;
}

export const BITOP_COMMAND: RedisCommand = {
  name: "bitop",
  arity: -4,
  flags: ["write", "denyoom"],
  keys: [2, -1, 1],
  group: "bitmap",
  run: bitop,
};
