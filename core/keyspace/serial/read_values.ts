/** Reads the value of a key in an RDB file, in any encoding. */

import { readStream, type StreamObserver } from "./read_stream.ts";
import { type CollectionType, type Item, itemOfRecord } from "../transit/parts.ts";
import { MODULE_TYPES } from "../modules/types.ts";
import { doubleOf, formatDouble } from "../protocol/numbers.ts";
import { damaged, RdbError, ValueType } from "../../rdb/format.ts";
import type { Input } from "../../rdb/input.ts";
import { ModuleField, ModuleFields, readModuleId } from "../../rdb/module.ts";
import { intset, listpack, type Words, ziplist, zipmap } from "../../rdb/packed.ts";
import { isModuleTypeName } from "../rows.ts";

/** What reading a value from an RDB file has found besides its elements, such as a reason why kv cannot store it. */
export interface Findings extends StreamObserver {
  /** Why kv cannot store the key. */
  obstacle: string | undefined;
}

export interface Encoding {
  /** The type of the collection. Undefined if kv lacks the type, and then `read` yields no items. */
  readonly type: CollectionType | undefined;
  /** Reads the value's items. The input is positioned after the value once all items have been taken. */
  read(input: Input, findings: Findings): Iterable<Item>;
}

type WordsOf = (input: Input) => Iterable<string>;

/** The kind of a list's node that holds a single element instead of a listpack. */
const PLAIN_NODE = 1;
/** The scores that have a code in place of the length of their text. */
const SPECIAL_SCORES: Readonly<Record<number, string>> = { 253: "nan", 254: "inf", 255: "-inf" };
/** The kinds of Redis array elements that are 8-byte numbers. All other kinds are strings. */
const ARRAY_NUMBERS = [1, 2];

/** Returns a reader for a list in an RDB file: it reads a count, and then calls `each` that many times. */
function counted(each: WordsOf): WordsOf {
  return function* (input) {
    for (let left = input.length(); left > 0; left--) yield* each(input);
  };
}

function packed(unpack: (bytes: Uint8Array) => Words): WordsOf {
  return (input) => unpack(input.string());
}

/** Returns the encoding of a collection that is a list of words, one or two for each member. */
function members(type: CollectionType, wordsOf: WordsOf): Encoding {
  const isPaired = type === "hash" || type === "zset";
  function* read(input: Input): Generator<Item> {
    let name: string | undefined;
    for (const word of wordsOf(input)) {
      if (!isPaired) yield { section: "members", words: [word] };
      else if (name === undefined) name = word;
      else {
        yield { section: "members", words: [name, type === "zset" ? checkedScore(word) : word] };
        name = undefined;
      }
    }
    if (name !== undefined) damaged("a member lacks its value");
  }
  return { type, read };
}

/** Returns the encoding of a collection that is a count, and then that many members. */
function countedMembers(type: CollectionType, wordsOf: (input: Input) => string[]): Encoding {
  function* read(input: Input): Generator<Item> {
    for (let left = input.length(); left > 0; left--) yield { section: "members", words: wordsOf(input) };
  }
  return { type, read };
}

function checkedScore(text: string): string {
  return doubleOf(text) === undefined ? damaged("a score is not a number") : text;
}

function binaryScore(input: Input): string {
  const score = input.double();
  return Number.isNaN(score) ? damaged("a score is not a number") : formatDouble(score);
}

function* inGroups(words: Iterable<string>, width: number): Generator<string[]> {
  let group: string[] = [];
  for (const word of words) {
    if (group.push(word) < width) continue;
    yield group;
    group = [];
  }
  if (group.length > 0) damaged("a member lacks its value");
}

function scoreText(input: Input): string {
  const length = input.byte();
  return checkedScore(SPECIAL_SCORES[length] ?? input.text(length));
}

/** Returns the item for a hash's field and value. An `expiresMs` of 0 means no TTL. */
function fieldOf(words: string[], expiresMs: number): Item {
  if (!Number.isInteger(expiresMs) || expiresMs < 0) damaged("the expiry time of a field is no time");
  return { section: "members", words, expiresMs: expiresMs || undefined };
}

function* hashWithTtls(input: Input): Generator<Item> {
  const firstMs = input.unsigned(8);
  for (let left = input.length(); left > 0; left--) {
    const sinceMs = input.length();
    yield fieldOf([input.word(), input.word()], sinceMs && firstMs + sinceMs - 1);
  }
}

function* earlyHashWithTtls(input: Input): Generator<Item> {
  for (let left = input.length(); left > 0; left--) {
    const expiresMs = input.length();
    yield fieldOf([input.word(), input.word()], expiresMs);
  }
}

function listpackWithTtls(input: Input): Generator<Item> {
  const _firstMs = input.unsigned(8);
  return earlyListpackWithTtls(input);
}

function* earlyListpackWithTtls(input: Input): Generator<Item> {
  for (const [field, value, expiry] of inGroups(listpack(input.string()), 3)) {
    yield fieldOf([field!, value!], Number(expiry));
  }
}

function* valkeyHashWithTtls(input: Input): Generator<Item> {
  for (let left = input.length(); left > 0; left--) {
    yield fieldOf([input.word(), input.word()], Math.max(0, Number(input.signed(8))));
  }
}

/** Returns the encoding for a type that kv lacks. `skip` skips the value, and returns the name of its type. */
function foreign(skip: (input: Input) => string): Encoding {
  const read = (input: Input, findings: Findings) => {
    findings.obstacle = `kv does not have its type, ${skip(input)}`;
    return [];
  };
  return { type: undefined, read };
}

/** Reads the type ID of a value with the code `ValueType.Module`, and returns the encoding of that type. */
export function moduleEncodingIn(input: Input): Encoding {
  const start = input.position;
  const { name, version } = readModuleId(input);
  if (!isModuleTypeName(name)) {
    input.position = start;
    return foreign(skipModule);
  }
  const type = MODULE_TYPES[name];
  function* read(input: Input): Generator<Item> {
    for (const record of type.readRdb(new ModuleFields(input), version)) {
      if (record !== undefined) yield itemOfRecord(record);
    }
  }
  return { type: name, read };
}

/** Skips a module's value, and returns the name of its type. */
export function skipModule(input: Input): string {
  const { name } = readModuleId(input);
  skipModuleFields(input, `a value of the module type ${name}`);
  return name;
}

/** Skips what follows `Opcode.KeyMetadata`. */
export function skipKeyMetadata(input: Input): void {
  for (let left = input.length(); left > 0; left--) {
    const _class = input.bytes(4);
    skipModuleFields(input, "the metadata of a key");
  }
}

/** Skips a module's fields, through their end mark. `what` names them in an error. */
export function skipModuleFields(input: Input, what: string): void {
  for (let field = input.length(); field !== ModuleField.End; field = input.length()) {
    if (field <= ModuleField.Unsigned) input.length();
    else if (field <= ModuleField.Double) input.bytes(field === ModuleField.Float ? 4 : 8);
    else if (field === ModuleField.String) input.string();
    else damaged(`${what} has an unknown field`);
  }
}

function refuseOpaqueModule(input: Input): never {
  throw new RdbError(`only its module can tell where a value of the type ${readModuleId(input).name} ends`);
}

function skipArray(input: Input): string {
  const count = input.length();
  const hasCursor = input.length() > 0;
  if (hasCursor) input.length();
  for (let left = count; left > 0; left--) {
    const _index = input.length();
    const kind = input.length();
    if (ARRAY_NUMBERS.includes(kind)) input.bytes(8);
    else input.string();
  }
  return "array";
}

function stream(code: number): [number, Encoding] {
  return [code, {
    type: "stream",
    read: (input, findings) => readStream(input, code, findings),
  }];
}

const COMMON: readonly [number, Encoding][] = [
  [ValueType.List, countedMembers("list", (input) => [input.word()])],
  [ValueType.ListZiplist, members("list", packed(ziplist))],
  [ValueType.ListOfZiplists, members("list", counted(packed(ziplist)))],
  [
    ValueType.ListOfListpacks,
    members(
      "list",
      counted((input) => input.length() === PLAIN_NODE ? [input.word()] : listpack(input.string())),
    ),
  ],
  [ValueType.Set, countedMembers("set", (input) => [input.word()])],
  [ValueType.Intset, members("set", packed(intset))],
  [ValueType.SetListpack, members("set", packed(listpack))],
  [ValueType.SortedSetOfTexts, countedMembers("zset", (input) => [input.word(), scoreText(input)])],
  [ValueType.SortedSet, countedMembers("zset", (input) => [input.word(), binaryScore(input)])],
  [ValueType.SortedSetZiplist, members("zset", packed(ziplist))],
  [ValueType.SortedSetListpack, members("zset", packed(listpack))],
  [ValueType.Hash, countedMembers("hash", (input) => [input.word(), input.word()])],
  [ValueType.HashZipmap, members("hash", packed(zipmap))],
  [ValueType.HashZiplist, members("hash", packed(ziplist))],
  [ValueType.HashListpack, members("hash", packed(listpack))],
  ...[ValueType.Stream, ValueType.StreamWithCounters, ValueType.StreamWithActiveTimes].map(stream),
  [ValueType.OpaqueModule, foreign(refuseOpaqueModule)],
];

/** The encodings of all types but strings and those of modules, by the file's signature and then by type code. */
export const ENCODINGS: Readonly<Record<string, ReadonlyMap<number, Encoding>>> = {
  REDIS: new Map([
    ...COMMON,
    [ValueType.EarlyHashWithTtls, { type: "hash", read: earlyHashWithTtls }],
    [ValueType.EarlyHashListpackWithTtls, { type: "hash", read: earlyListpackWithTtls }],
    [ValueType.HashWithTtls, { type: "hash", read: hashWithTtls }],
    [ValueType.HashListpackWithTtls, { type: "hash", read: listpackWithTtls }],
    ...[ValueType.StreamWithProducers, ValueType.StreamWithReleases].map(stream),
    [ValueType.Array, foreign(skipArray)],
  ]),
  VALKEY: new Map([
    ...COMMON,
    [ValueType.ValkeyHashWithTtls, { type: "hash", read: valkeyHashWithTtls }],
  ]),
};
