/** BITFIELD: integers of any width at any bit offset of a string. */

import { copyOf } from "../../../platform/bytes.ts";
import { mapPaced } from "../../pace.ts";
import { asSteps, type Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole, type KeySpec, varying } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { parseInt64 } from "../../protocol/numbers.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import { bitAt, parseBitOffset, putBit } from "./bitmaps.ts";
import { openString, type StringValue } from "./value.ts";
import { OptionCursor } from "../../protocol/options.ts";

interface Field {
  readonly isSigned: boolean;
  readonly bits: number;
  readonly offset: number;
}

/** The fuel for the arithmetic of one operation, and about what one takes in all. */
const OPERATION_FUEL = { parsed: 1, own: 5, whole: 12 };

const OVERFLOWS = ["wrap", "sat", "fail"] as const;
type Overflow = typeof OVERFLOWS[number];

interface Operation {
  readonly verb: "get" | "set" | "incrby";
  readonly field: Field;
  readonly operand: bigint;
  readonly overflow: Overflow;
}

function parseField(session: Session, type: string, offset: string): Field {
  const isSigned = type[0] === "i";
  const bits = /^[iu][1-9]\d?$/.test(type) ? Number(type.slice(1)) : Infinity;
  if (bits > (isSigned ? 64 : 63)) {
    throw new CommandError(
      "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
    );
  }
  return {
    isSigned,
    bits,
    offset: offset[0] === "#"
      ? parseBitOffset(session, offset.slice(1), bits)
      : parseBitOffset(session, offset),
  };
}

function* parseOperations(session: Session, args: Args): Steps<Operation[]> {
  const operations: Operation[] = [];
  let overflow: Overflow = "wrap";
  for (const cursor = new OptionCursor(args, 2); cursor.hasMore;) {
    const verb = cursor.peek();
    const isOperation = verb === "get" || verb === "set" || verb === "incrby";
    if (cursor.accept("overflow", 1)) {
      const name = cursor.nextName();
      const found = OVERFLOWS.find((each) => each === name);
      if (found === undefined) throw new CommandError("ERR Invalid OVERFLOW type specified");
      overflow = found;
    } else if (isOperation && cursor.accept(verb, verb === "get" ? 2 : 3)) {
      const field = parseField(session, cursor.next(), cursor.next());
      operations.push({ verb, field, operand: verb === "get" ? 0n : parseInt64(cursor.next()), overflow });
    } else throw syntaxError();
    yield session.spend(OPERATION_FUEL.parsed);
  }
  return operations;
}

function wrapped({ isSigned, bits }: Field, number: bigint): bigint {
  return isSigned ? BigInt.asIntN(bits, number) : BigInt.asUintN(bits, number);
}

/** Returns the bytes of a string that one integer of BITFIELD overlaps. Bytes beyond the string's end are left out. */
function bytesOf(value: StringValue, { bits, offset }: Field): Uint8Array {
  return value.read(offset >>> 3, Math.ceil((offset + bits) / 8));
}

function readField(value: StringValue, field: Field): bigint {
  const bytes = bytesOf(value, field);
  let number = 0n;
  for (let i = 0; i < field.bits; i++) number = number << 1n | BigInt(bitAt(bytes, field.offset % 8 + i));
  return wrapped(field, number);
}

function writeField(value: StringValue, field: Field, number: bigint): void {
  const { bits, offset } = field;
  const bytes = copyOf(bytesOf(value, field));
  for (let i = bits - 1; i >= 0; i--, number >>= 1n) putBit(bytes, offset % 8 + i, Number(number & 1n));
  value.write(offset >>> 3, bytes);
}

/** Returns a bit field's new value after SET or INCRBY, or undefined if it overflows under OVERFLOW FAIL. */
function resultOf({ verb, field, operand, overflow }: Operation, old: bigint): bigint | undefined {
  // Redis takes a negative operand of an unsigned SET for a huge one, so it saturates upwards.
  const exact = verb === "incrby" ? old + operand : field.isSigned ? operand : BigInt.asUintN(64, operand);
  const fitted = wrapped(field, exact);
  if (fitted === exact || overflow === "wrap") return fitted;
  if (overflow === "fail") return undefined;
  const max = (1n << BigInt(field.bits - Number(field.isSigned))) - 1n;
  return exact > max ? max : wrapped(field, max + 1n);
}

function* bitfield(session: Session, args: Args, mayWrite: boolean): Steps<Reply> {
  const key = args[1]!;
  const operations = yield* parseOperations(session, args);
  const writes = operations.filter(({ verb }) => verb !== "get");
  if (writes.length > 0 && !mayWrite) {
    throw new CommandError("ERR BITFIELD_RO only supports the GET subcommand");
  }
  const value = openString(session, key);
  const endBit = writes.reduce((end, { field }) => Math.max(end, field.offset + field.bits), 0);
  const grew = endBit > 8 * value.length;
  if (grew) value.write(Math.ceil(endBit / 8) - 1, "\0");
  let changed = false;
  const replies = mapPaced(session, operations, OPERATION_FUEL.whole * operations.length, (operation) => {
    session.spend(OPERATION_FUEL.own);
    const old = readField(value, operation.field);
    if (operation.verb === "get") return old;
    const result = resultOf(operation, old);
    if (result === undefined) return null;
    if (result !== old) writeField(value, operation.field, result);
    changed ||= grew || result !== old;
    return operation.verb === "set" ? old : result;
  });
  const all = yield* asSteps<Reply[]>(replies);
  // As in Redis, the string grows even if all operations fail.
  if (changed || grew) value.save();
  if (changed) session.notify("$", "setbit", session.db, key);
  return all;
}

const KEY = { arity: -2, keys: [1, 1, 1], group: "bitmap" } as const;

function bitfieldKeyRole(args: Args): KeySpec {
  const writes = args.some((word, i) => i >= 2 && /^(set|incrby)$/i.test(word));
  return writes ? KeyRole.ReadAndUpdate : KeyRole.Read;
}

export const BITFIELD_COMMANDS: readonly RedisCommand[] = [
  {
    name: "bitfield",
    flags: ["write", "denyoom"],
    onlyStores: true,
    ...KEY,
    keySpecs: [varying(KeyRole.ReadAndUpdate)],
    keyRoleOf: bitfieldKeyRole,
    run: (session, args) => bitfield(session, args, true),
  },
  {
    name: "bitfield_ro",
    flags: ["readonly", "fast"],
    ...KEY,
    run: (session, args) => bitfield(session, args, false),
  },
];
