/** Parses JSON text of any length that arrives in slices. It holds only a slice and one short value at a time. */

import { byteAt } from "../../platform/bytes.ts";
import { finished } from "../steps.ts";
import { DEPTH_MAX, parse } from "./parser.ts";
import { CLOSINGS, endOfItem, endOfString, JsonError, type Opening } from "./text.ts";

/** An array, object or string with a longer text is reported item by item. */
export const SHORT_BYTES_MAX = 64 << 10;
const UNICODE_ESCAPE_BYTES = "\\u0000".length;
/** The longest spelling of one character, which is a pair of escaped surrogates. */
const CHARACTER_BYTES_MAX = 2 * UNICODE_ESCAPE_BYTES;
const UTF8_BYTES_MAX = 4;
const NO_FUEL = { spend: () => {} };

/**
 * Receives a document's values in the order of its text. All texts are canonical. `name` is that of a member, with its
 * quotes, and is undefined for an element and for the root.
 */
export interface JsonListener {
  /** Receives a short value, whole. */
  value(name: string | undefined, text: string): void;
  /** Begins a long value. Its items or characters follow, up to the matching {@link close}. */
  open(name: string | undefined, opening: Opening): void;
  /** Receives the next characters of the open string, as a string of their own. */
  characters(text: string): void;
  close(): void;
}

/** A parser for one document. Floats become the nearest double. Its methods throw a {@link JsonError}. */
export class StreamParser {
  /** The input that has arrived. All before `#at` has been reported. */
  #text = "";
  #at = 0;
  #hasEnded = false;
  /** The long values that are open, outermost first. Only the last one can be a string. */
  readonly #open: Opening[] = [];
  #expected: "item" | "item-or-end" | "comma-or-end" = "item";

  constructor(private readonly listener: JsonListener, private readonly shortBytesMax = SHORT_BYTES_MAX) {}

  /** Parses the next slice, a binary string. The text may be cut anywhere. */
  add(slice: string): void {
    this.#text = this.#text.slice(this.#at) + slice;
    this.#at = 0;
    while (this.#step());
  }

  /** Reports the rest of the document, and checks that it is complete. */
  end(): void {
    this.#hasEnded = true;
    // With a blank behind it, a string that ends with the text differs from one that is cut off.
    this.add(" ");
    if (this.#open.length > 0 || this.#expected !== "comma-or-end") {
      throw new JsonError("EOF while parsing a value");
    }
  }

  /** Consumes a token or a short value. Like the methods that it calls, it returns false if it needs more input. */
  #step(): boolean {
    const opening = this.#open.at(-1);
    if (opening === '"') return this.#restOfString();
    this.#at = this.#afterBlanks(this.#at);
    const next = this.#text[this.#at];
    if (next === undefined) return false;
    if (opening !== undefined && next === CLOSINGS[opening] && this.#expected !== "item") {
      return this.#close();
    }
    if (this.#expected !== "comma-or-end") {
      return opening === "{" ? this.#member() : this.#value(undefined, this.#at);
    }
    if (opening === undefined) throw new JsonError("trailing characters");
    if (next !== ",") throw new JsonError(`expected \`,\` or \`${CLOSINGS[opening]}\``);
    this.#at++;
    this.#expected = "item";
    return true;
  }

  #member(): boolean {
    const text = this.#text;
    if (text[this.#at] !== '"') throw new JsonError("key must be a string");
    const colonAt = this.#afterBlanks(endOfString(text, this.#at));
    if (colonAt === text.length) return false;
    if (text[colonAt] !== ":") throw new JsonError("expected `:`");
    return this.#value(this.#canonical(text.slice(this.#at, colonAt)), this.#afterBlanks(colonAt + 1));
  }

  #value(name: string | undefined, start: number): boolean {
    const text = this.#text;
    const first = text[start];
    const canOpen = first === "[" || first === "{" || first === '"';
    const limit = canOpen ? start + this.shortBytesMax : Infinity;
    const end = endOfItem(text, start, Math.min(limit, text.length));
    if (canOpen && end >= limit) {
      if (first !== '"') this.#checkDepth(1);
      this.listener.open(name, first);
      this.#open.push(first);
      this.#at = start + 1;
      this.#expected = "item-or-end";
      return true;
    }
    if (end === text.length && !this.#hasEnded) return false;
    this.listener.value(name, this.#canonical(text.slice(start, end)));
    this.#at = end;
    this.#expected = "comma-or-end";
    return true;
  }

  #restOfString(): boolean {
    const text = this.#text;
    const end = endOfString(text, this.#at - 1);
    const isClosed = end < text.length;
    const cut = isClosed ? end - 1 : lastBoundary(text, this.#at);
    if (cut > this.#at) this.listener.characters(this.#canonical(`"${text.slice(this.#at, cut)}"`));
    this.#at = cut;
    return isClosed && this.#close();
  }

  #close(): true {
    this.listener.close();
    this.#open.pop();
    this.#at++;
    this.#expected = "comma-or-end";
    return true;
  }

  #canonical(source: string): string {
    const { text, depth } = finished(parse(NO_FUEL, source, "nearest"));
    if (depth > 0) this.#checkDepth(depth);
    return text;
  }

  #checkDepth(further: number): void {
    if (this.#open.length + further > DEPTH_MAX) throw new JsonError("recursion limit exceeded");
  }

  #afterBlanks(at: number): number {
    while (at < this.#text.length && " \n\r\t".includes(this.#text[at]!)) at++;
    return at;
  }
}

/** Returns an offset near the end of an unfinished string at which a character begins. One begins at `from`. */
function lastBoundary(text: string, from: number): number {
  let cut = Math.max(from, text.length - CHARACTER_BYTES_MAX);
  for (let at = text.indexOf("\\", from); at >= 0 && at < cut;) {
    const end = at + lengthOfEscape(text, at);
    if (end > cut) return at;
    at = text.indexOf("\\", end);
  }
  const earliest = Math.max(from, cut - UTF8_BYTES_MAX + 1);
  // The further bytes of a UTF-8 character begin with the bits 10.
  while (cut > earliest && byteAt(text, cut) >> 6 === 0b10) cut--;
  return cut;
}

function lengthOfEscape(text: string, at: number): number {
  if (text[at + 1] !== "u") return "\\n".length;
  const isHighSurrogate = /^d[89ab]/i.test(text.slice(at + 2, at + 4));
  return isHighSurrogate ? CHARACTER_BYTES_MAX : UNICODE_ESCAPE_BYTES;
}
