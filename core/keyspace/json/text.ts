/**
 * kv holds a JSON value as its canonical text: what `JSON.GET` returns for it, as a binary string of UTF-8. The text has no
 * blanks, no duplicate names, and one spelling for each string and number. This file reads such text, and trusts it.
 */

import { byteAt } from "../../platform/bytes.ts";

/**
 * A JSON value: either its canonical text, or a short reference to a long array, object or string that is stored
 * separately (`nodes.ts`).
 */
export type Json = string;

/** The types of values, as `JSON.TYPE` names them. */
export type Kind = "null" | "boolean" | "integer" | "number" | "string" | "array" | "object";

/**
 * The character that begins a reference to a separately stored long JSON value. JSON text never contains it. It is
 * followed by the value's own first character, which tells its type.
 */
export const REFERENCE = "\0";

/** The first character of an array, an object or a string. */
export type Opening = "[" | "{" | '"';

/** The last character of an array, an object or a string, by its first one. */
export const CLOSINGS: Readonly<Record<Opening, string> & Record<string, string>> = {
  "[": "]",
  "{": "}",
  '"': '"',
};

export const QUOTE = 0x22;
export const COMMA = 0x2c;
export const COLON = 0x3a;
export const BACKSLASH = 0x5c;
export const OPEN_ARRAY = 0x5b;
export const CLOSE_ARRAY = 0x5d;
export const OPEN_OBJECT = 0x7b;
export const CLOSE_OBJECT = 0x7d;

/** Scanning this many bytes of text costs 1 fuel. */
export const SCANNED_BYTES_PER_FUEL = 128;

/** The characters that have an escape of two characters, by the letter behind the backslash. */
export const SHORT_ESCAPES: ReadonlyMap<string, string> = new Map([
  ['"', '"'],
  ["\\", "\\"],
  ["b", "\b"],
  ["f", "\f"],
  ["n", "\n"],
  ["r", "\r"],
  ["t", "\t"],
]);

const ESCAPES_BY_CHARACTER = new Map([...SHORT_ESCAPES].map(([letter, plain]) => [plain, `\\${letter}`]));

/**
 * Thrown if a text or a path is malformed, or an operation does not fit its value. The message is the client's error
 * reply.
 */
export class JsonError extends Error {
  override name = "JsonError";
}

/**
 * Whether the value is a reference to a long array, object or string that is stored separately, rather than JSON text.
 */
export function isReference(value: Json): boolean {
  return value.startsWith(REFERENCE);
}

/** The type of a value. */
export function kindOf(value: Json): Kind {
  switch (value[isReference(value) ? 1 : 0]) {
    case "{":
      return "object";
    case "[":
      return "array";
    case '"':
      return "string";
    case "t":
    case "f":
      return "boolean";
    case "n":
      return "null";
    default:
      return /[.e]/.test(value) ? "number" : "integer";
  }
}

/** Whether the value is an array or an object. */
export function isContainer(value: Json): boolean {
  const first = byteAt(value, 0) || byteAt(value, 1);
  return first === OPEN_ARRAY || first === OPEN_OBJECT;
}

/** Whether the value is an integer or a float. */
export function isNumber(value: Json): boolean {
  const first = value[0]!;
  return first === "-" || (first >= "0" && first <= "9");
}

/** The canonical text of a string. */
export function quoted(bytes: string): string {
  return `"${bytes.replaceAll(/[^ -\xff]|["\\]/g, escapeOf)}"`;
}

function escapeOf(character: string): string {
  return ESCAPES_BY_CHARACTER.get(character) ?? `\\u${byteAt(character, 0).toString(16).padStart(4, "0")}`;
}

/** The bytes of a string, from its canonical text. */
export function unquoted(text: string): string {
  // The runtime's parser passes the characters from 128 to 255 through, and canonical text escapes only ASCII.
  return text.includes("\\") ? JSON.parse(text) : text.slice(1, -1);
}

/** Returns the length in bytes of the string that a JSON string literal stands for, without building that string. */
export function unquotedLength(text: string): number {
  let length = text.length - 2;
  for (let at = text.indexOf("\\"); at >= 0; at = text.indexOf("\\", at + 2)) {
    length -= text[at + 1] === "u" ? "\\u0000".length - 1 : 1;
  }
  return length;
}

/** Where the string that begins at `at` ends. */
export function endOfString(text: string, at: number): number {
  for (;;) {
    at = text.indexOf('"', at + 1);
    if (at < 0) return text.length;
    let backslashes = 0;
    while (byteAt(text, at - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at + 1;
  }
}

/**
 * Where the element or member that begins at `at` ends: at a comma, or at its container's bracket.
 *
 * @param limit the search ends here; a result of `limit` or more means that the end may lie further on
 */
export function endOfItem(text: string, at: number, limit: number): number {
  for (let depth = 0; at < limit;) {
    const byte = byteAt(text, at);
    if (byte === QUOTE) {
      at = endOfString(text, at);
      continue;
    }
    if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++;
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--;
    if (depth < 0 || (depth === 0 && byte === COMMA)) break;
    at++;
  }
  return at;
}

/** The items of an array or an object. An item is an element, or a member in the form `"name":value`. */
export function itemsOf(text: string): string[] {
  const items: string[] = [];
  const last = text.length - 1;
  for (let at = 1; at < last;) {
    const end = endOfItem(text, at, last);
    items.push(text.slice(at, end));
    at = end + 1;
  }
  return items;
}

/** The name of a member, as canonical text. */
export function nameOf(member: string): string {
  return member.slice(0, endOfString(member, 0));
}

/** The value of a member. */
export function valueOf(member: string): Json {
  return member.slice(endOfString(member, 0) + 1);
}
