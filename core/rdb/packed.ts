/** The compact encodings in which Redis keeps small collections. Each is one string of RDB, and holds a list of words. */

import { damaged } from "./format.ts";
import { Input } from "./input.ts";
import { bigEndian, encodeByte, littleEndian } from "./output.ts";

export type Words = Generator<string, undefined>;

const END = 0xff;
/** The byte that announces a length of four bytes, in ziplists and zipmaps. */
const LONG = 0xfe;
/** The value that a header has in place of a count that does not fit into 16 bits. */
const MANY = 0xffff;
const LISTPACK_HEAD_BYTES = 6;
const LONG_STRING_HEAD_BYTES = 5;
/** The widths in bytes of a listpack's integers, by the first byte of the entry. */
const LISTPACK_INTEGERS: Readonly<Record<number, number>> = { 0xf1: 2, 0xf2: 3, 0xf3: 4, 0xf4: 8 };
const ZIPLIST_INTEGERS: Readonly<Record<number, number>> = { 0xfe: 1, 0xc0: 2, 0xf0: 3, 0xd0: 4, 0xe0: 8 };

/**
 * Yields the words of a listpack. Redis uses that encoding for streams from version 5 on, and for all types from 7 on.
 */
export function* listpack(bytes: Uint8Array): Words {
  const input = Input.of(bytes);
  const size = input.unsigned(4);
  const count = input.unsigned(2);
  let found = 0;
  for (let first = input.byte(); first !== END; first = input.byte(), found++) {
    const start = input.position - 1;
    yield listpackWord(input, first);
    const digits = trailerBytes(input.position - start);
    // The older form of an ambiguous length has a leading zero.
    const isPadded = isAmbiguous(input.position - start) && bytes[input.position] === 0;
    input.position += digits + Number(isPadded);
  }
  if (size !== input.position || (count !== MANY && count !== found)) {
    damaged("a listpack contradicts its header");
  }
}

function listpackWord(input: Input, first: number): string {
  if (first < 0x80) return `${first}`;
  if (first < 0xc0) return input.text(first & 0x3f);
  if (first < 0xe0) return `${(first << 8 | input.byte()) << 19 >> 19}`;
  if (first < 0xf0) return input.text((first & 0x0f) << 8 | input.byte());
  if (first === 0xf0) return input.text(input.unsigned(4));
  return input.signed(LISTPACK_INTEGERS[first] ?? damaged("a listpack has an unknown encoding"));
}

/** Returns the size of the trailer of a listpack's entry, which repeats the entry's length in digits of 7 bits. */
function trailerBytes(length: number): number {
  return Math.ceil((32 - Math.clz32(length)) / 7);
}

/**
 * Whether Redis servers disagree on the trailer of a listpack's entry of this length. Older ones give it a digit more than it
 * needs, and Redis 8.8 and Valkey 9.1 do not. Each side crashes on the other's form, and nothing in a file tells which
 * one it has.
 */
function isAmbiguous(length: number): boolean {
  return length === 2 ** 14 - 1 || length === 2 ** 21 - 1 || length === 2 ** 28 - 1;
}

/**
 * Whether this string has one of the few lengths whose listpack entry Redis 8.8 and Valkey 9.1 encode differently from
 * older Redis servers, so that no encoding suits both.
 */
export function isAmbiguousWord({ length }: string): boolean {
  return isAmbiguous(LONG_STRING_HEAD_BYTES + length);
}

/**
 * Encodes words as a listpack. Numbers are stored as integers, which Redis requires of a stream's counts, flags and
 * IDs.
 *
 * @param isForOlder whether an {@link isAmbiguous} length gets the form of older Redis servers
 */
export function encodeListpack(words: readonly (string | number | bigint)[], isForOlder = true): string {
  let body = "";
  for (const word of words) {
    const entry = listpackEntry(word);
    const digits = trailerBytes(entry.length) + Number(isForOlder && isAmbiguous(entry.length));
    body += entry;
    for (let i = 1; i <= digits; i++) {
      body += encodeByte(entry.length >>> 7 * (digits - i) & 0x7f | (i > 1 ? 0x80 : 0));
    }
  }
  const head = littleEndian(LISTPACK_HEAD_BYTES + body.length + 1, 4) +
    littleEndian(Math.min(words.length, MANY), 2);
  return head + body + encodeByte(END);
}

function listpackEntry(word: string | number | bigint): string {
  if (typeof word !== "string") {
    return word >= 0 && word < 0x80 ? encodeByte(Number(word)) : `\xf4${littleEndian(word, 8)}`;
  }
  const { length } = word;
  if (length < 2 ** 6) return encodeByte(0x80 | length) + word;
  return (length < 2 ** 12 ? bigEndian(0xe000 | length, 2) : `\xf0${littleEndian(length, 4)}`) + word;
}

/** Yields the words of a ziplist, the compact encoding up to Redis 6. */
export function* ziplist(bytes: Uint8Array): Words {
  const input = Input.of(bytes);
  const size = input.unsigned(4);
  const _tail = input.unsigned(4);
  const count = input.unsigned(2);
  let found = 0;
  for (let previous = input.byte(); previous !== END; previous = input.byte(), found++) {
    if (previous === LONG) input.position += 4;
    const first = input.byte();
    if (first <= 0x80) yield input.text(input.length(first));
    else if (first > 0xf0 && first < 0xfe) yield `${first - 0xf1}`;
    else yield input.signed(ZIPLIST_INTEGERS[first] ?? damaged("a ziplist has an unknown encoding"));
  }
  if (size !== input.position || (count !== MANY && count !== found)) {
    damaged("a ziplist contradicts its header");
  }
}

/** Yields the fields and values of a zipmap, the compact encoding of hashes up to Redis 2.4. */
export function* zipmap(bytes: Uint8Array): Words {
  const input = Input.of(bytes);
  const length = (first: number) => first < LONG ? first : input.unsigned(4);
  input.position = 1;
  for (let first = input.byte(); first !== END; first = input.byte()) {
    yield input.text(length(first));
    const valueBytes = length(input.byte());
    const freeBytes = input.byte();
    yield input.text(valueBytes);
    input.position += freeBytes;
  }
  if (input.left > 0) damaged("a zipmap ends early");
}

export function* intset(bytes: Uint8Array): Words {
  const input = Input.of(bytes);
  const width = input.unsigned(4);
  const count = input.unsigned(4);
  if (![2, 4, 8].includes(width) || width * count !== input.left) damaged("an intset contradicts its header");
  while (input.left > 0) yield input.signed(width);
}
