/** The IDs of stream entries, and their spellings in arguments. */

import { readBinary, writeBinary } from "../../../platform/bytes.ts";
import type { Context } from "../../context.ts";
import { parsePaced } from "../../pace.ts";
import { asSteps, type Steps } from "../../steps.ts";
import { CommandError } from "../../protocol/reply.ts";

/**
 * A stream ID as a binary string: milliseconds and a sequence number, each as 8 big-endian bytes. So `<` orders IDs.
 */
export type Id = string;

export const ID_BYTES = 16;
/** The approximate fuel for parsing an ID. */
export const ID_FUEL = 0.5;
export const ID_MIN: Id = "\x00".repeat(ID_BYTES);
export const ID_MAX: Id = "\xff".repeat(ID_BYTES);

const PART_MAX = 2n ** 64n - 1n;
const TEXT_LENGTH_MAX = 127;
/**
 * One part of an ID, as Redis reads it with C's `strtoull`: leading blanks, a plus sign and leading zeros are allowed.
 */
const PART = /^[ \t-\r]*\+?(\d+)$/;

const scratch = new Uint8Array(ID_BYTES);
const view = new DataView(scratch.buffer);
/**
 * The stream ID whose bytes the shared buffer `scratch` holds, if that is known. It saves a copy, since XADD prints the
 * ID that it has just made, and the next XADD counts on from it.
 */
let loaded: Id | undefined;

function load(id: Id): void {
  if (id === loaded) return;
  loaded = undefined;
  writeBinary(id, scratch, 0);
  loaded = id;
}

/** Makes an ID from its two parts, which must each fit into 64 bits. */
export function idFrom(ms: bigint, sequence: bigint): Id {
  loaded = undefined;
  view.setBigUint64(0, ms);
  view.setBigUint64(8, sequence);
  return loaded = readBinary(scratch);
}

/** The inverse of {@link idFrom}. */
export function partsOf(id: Id): [ms: bigint, sequence: bigint] {
  load(id);
  return [view.getBigUint64(0), view.getBigUint64(8)];
}

/** Formats an ID as replies spell it, such as `1526919030474-55`. */
export function formatId(id: Id): string {
  load(id);
  return `${partAt(0)}-${partAt(8)}`;
}

/**
 * Reads the milliseconds or the sequence number of the stream ID in the shared buffer `scratch`. It returns a number if
 * that is exact, which prints much faster than a bigint.
 */
function partAt(at: number): number | bigint {
  const value = view.getUint32(at) * 2 ** 32 + view.getUint32(at + 4);
  return Number.isSafeInteger(value) ? value : view.getBigUint64(at);
}

/** The next possible ID; undefined after the last. */
export function idAfter(id: Id): Id | undefined {
  load(id);
  loaded = undefined;
  for (let at = ID_BYTES - 1; at >= 0; at--) if (scratch[at]!++ < 0xff) return loaded = readBinary(scratch);
  return undefined;
}

function idBefore(id: Id): Id | undefined {
  if (id === ID_MIN) return undefined;
  const [ms, sequence] = partsOf(id);
  return sequence > 0n ? idFrom(ms, sequence - 1n) : idFrom(ms - 1n, PART_MAX);
}

function partOf(text: string): bigint | undefined {
  const digits = PART.exec(text)?.[1];
  const value = digits === undefined ? undefined : BigInt(digits);
  return value !== undefined && value <= PART_MAX ? value : undefined;
}

/** The ID that `ms-sequence` or `ms` spells; undefined for another text. */
export function idOf(text: string, defaultSequence = 0n): Id | undefined {
  if (text.length > TEXT_LENGTH_MAX) return undefined;
  const dash = text.indexOf("-");
  const ms = partOf(dash < 0 ? text : text.slice(0, dash));
  const sequence = dash < 0 ? defaultSequence : partOf(text.slice(dash + 1));
  return ms === undefined || sequence === undefined ? undefined : idFrom(ms, sequence);
}

/** Parses an ID like {@link idOf}, but throws the error reply for a bad text. */
export function parseId(text: string, defaultSequence = 0n): Id {
  return idOf(text, defaultSequence) ?? fail("ERR Invalid stream ID specified as stream command argument");
}

/** Parses all IDs of a command, before it acts on any. Many take steps. */
export function parseIds(context: Context, texts: readonly string[]): Steps<Id[]> {
  return asSteps(parsePaced(context, texts, ID_FUEL, (text) => parseId(text)));
}

/** An ID, or `-` and `+` for the lowest and the highest. */
export function parseBound(text: string, defaultSequence = 0n): Id {
  return text === "-" ? ID_MIN : text === "+" ? ID_MAX : parseId(text, defaultSequence);
}

/** Parses the start of a range, and returns its first ID. A leading `(` excludes the given ID. */
export function parseStart(text: string): Id {
  if (!text.startsWith("(")) return parseBound(text);
  return idAfter(parseId(text.slice(1))) ?? fail("ERR invalid start ID for the interval");
}

/** Parses the end of a range, and returns its last ID. A leading `(` excludes the given ID. */
export function parseEnd(text: string): Id {
  if (!text.startsWith("(")) return parseBound(text, PART_MAX);
  return idBefore(parseId(text.slice(1), PART_MAX)) ?? fail("ERR invalid end ID for the interval");
}

function fail(message: string): never {
  throw new CommandError(message);
}
