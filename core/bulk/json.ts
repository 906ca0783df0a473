/** Reads the JSON lines that exports, backups and quarantined replicas have in common. No error quotes the input. */

import { bytesFromText } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { jsonField } from "../platform/text.ts";
import type { Line } from "../platform/text_input.ts";

/** The fields of a JSON object, unchecked. */
export type Fields = Readonly<Record<string, unknown>>;

/** The error for a line whose content is wrong. {@link fromLine} adds the line's place. */
export class FieldError extends Error {
  override name = "FieldError";
}

/**
 * The most characters that a line may have outside its strings. A few megabytes of `[],` would take hundreds once
 * parsed.
 */
const SYNTAX_CHARS_MAX = 2 ** 20;
const QUOTE = 34;
const BACKSLASH = 92;

/**
 * Parses a line that holds one JSON object, and passes its fields to `read`.
 *
 * @throws KvError `invalid`, which names the line, if it is no object or `read` throws {@link FieldError}
 */
export function fromLine<T>(line: Line, read: (fields: Fields) => T): T {
  try {
    return read(parseObject(line.text()));
  } catch (error) {
    throw error instanceof FieldError ? new KvError("invalid", `${line.place}: ${error.message}`) : error;
  }
}

function parseObject(text: string): Fields {
  if (text[0] !== "{" && /^\s*\[/.test(text)) {
    throw new FieldError("found a JSON array, not one object per line. jq -c '.[]' converts it");
  }
  if (text.length > SYNTAX_CHARS_MAX && syntaxChars(text) > SYNTAX_CHARS_MAX) {
    throw new FieldError(`more than ${SYNTAX_CHARS_MAX} characters outside of JSON strings`);
  }
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    throw new FieldError(`not valid JSON: ${syntaxProblem(text.trim())}`);
  }
  return objectOf(parsed, "the line");
}

/** Guesses what is wrong with invalid JSON. The parser's own message quotes the input, which may be a secret. */
function syntaxProblem(text: string): string {
  if (!text.startsWith("{")) return "each line must be one object, which begins with {";
  if (text === "{") return "an object must be on one line. jq -c . converts it";
  if (/,\s?}$|,$/.test(text)) return "it has a trailing comma";
  return text.endsWith("}") ? "check its quotes, commas and numbers" : "the line is cut off";
}

function syntaxChars(text: string): number {
  let count = 0;
  let isInString = false;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) isInString = !isInString;
    else if (!isInString) count++;
    else if (code === BACKSLASH) at++;
  }
  return count;
}

export function objectOf(value: unknown, what: string): Fields {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value as Fields;
  throw new FieldError(`${what} is not a JSON object`);
}

/** The name of each field's base64 variant. Building these names for every line would be slow. */
const BASE64_NAMES = {
  row: "rowBase64",
  root: "rootBase64",
  key: "keyBase64",
  value: "valueBase64",
  prefix: "prefixBase64",
  piece: "pieceBase64",
} as const;

/** The inverse of `jsonField`: the bytes of `name` as UTF-8 text, or of `${name}Base64`. */
export function bytesField(fields: Fields, name: keyof typeof BASE64_NAMES): Uint8Array {
  const text = fields[name] ?? undefined;
  const base64 = fields[BASE64_NAMES[name]] ?? undefined;
  if (base64 !== undefined) {
    if (text !== undefined) throw new FieldError(`it has both "${name}" and "${name}Base64"`);
    try {
      return Uint8Array.fromBase64(base64 as string);
    } catch {
      throw new FieldError(`"${name}Base64" is not a string in standard base64`);
    }
  }
  if (text === undefined) throw new FieldError(`it has no ${name}`);
  if (typeof text !== "string") {
    throw new FieldError(
      `"${name}" is not a string. kv stores bytes: put it in quotes, as in "${name}":"42"`,
    );
  }
  // Encoding would replace the surrogate with U+FFFD.
  if (!text.isWellFormed()) throw new FieldError(`"${name}" has a lone surrogate; use "${name}Base64"`);
  return bytesFromText(text);
}

/** The fields that name a key. */
export function keyFields(db: number, key: Uint8Array): Fields {
  return db === 0 ? jsonField("key", key) : { db, ...jsonField("key", key) };
}

export function integerField(fields: Fields, name: string, min: number, max: number): number {
  const value = fields[name];
  if (typeof value === "number" && Number.isInteger(value) && value >= min && value <= max) return value;
  throw new FieldError(`"${name}" is not an integer from ${min} to ${max}`);
}

/** Returns the field `expiresMs`, a Unix time, or undefined if the key has no TTL. */
export function expiryField({ expiresMs }: Fields): number | undefined {
  if (expiresMs === undefined || typeof expiresMs === "number") return expiresMs;
  throw new FieldError('"expiresMs" is not a number');
}
