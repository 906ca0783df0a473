/** Reads the CBOR (RFC 8949) in which Redis 8.8 saves a document. Arrays of numbers may be packed, as in RFC 8746. */

import { bfloatOf, narrowText } from "./narrow.ts";
import { floatText } from "./numbers.ts";
import { JsonError, quoted } from "./text.ts";
import type { Input } from "../../rdb/input.ts";

const Major = { Unsigned: 0, Negative: 1, Bytes: 2, Text: 3, Array: 4, Map: 5, Tag: 6, Simple: 7 } as const;
/**
 * The least value of the low bits in a CBOR item's first byte that means that a number follows, in 1, 2, 4 or 8 bytes.
 * A lower value is that number itself.
 */
const FIRST_SIZED = 24;
/** Long strings and packed arrays are read in steps of this size, which is a multiple of every element's. */
const STEP_BYTES = 16 << 10;
const WORDS: ReadonlyMap<number, string> = new Map([[20, "false"], [21, "true"], [22, "null"]]);

/** The size of a packed array's elements, and how to read one. */
type Packing = readonly [bytes: number, read: (view: DataView, at: number) => number | bigint | string];

/** The element formats of packed arrays, by CBOR tag. All are little-endian. */
const PACKINGS: ReadonlyMap<number, Packing> = new Map<number, Packing>([
  [64, [1, (view, at) => view.getUint8(at)]],
  [69, [2, (view, at) => view.getUint16(at, true)]],
  [70, [4, (view, at) => view.getUint32(at, true)]],
  [71, [8, (view, at) => view.getBigUint64(at, true)]],
  [72, [1, (view, at) => view.getInt8(at)]],
  [77, [2, (view, at) => view.getInt16(at, true)]],
  [78, [4, (view, at) => view.getInt32(at, true)]],
  [79, [8, (view, at) => view.getBigInt64(at, true)]],
  [84, [2, (view, at) => narrowText(view.getFloat16(at, true), "FP16")]],
  [85, [4, (view, at) => narrowText(view.getFloat32(at, true), "FP32")]],
  [86, [8, (view, at) => narrowText(view.getFloat64(at, true), "FP64")]],
  [65536, [2, (view, at) => narrowText(bfloatOf(view.getUint16(at, true)), "BF16")]],
]);

/** An array or a map that is being read. A map counts its names and its values. */
interface Open {
  readonly isMap: boolean;
  readonly count: number;
  read: number;
}

/**
 * The JSON text of the document, in parts of about one value. The joined text must still be parsed, which checks its
 * depth and its UTF-8. Throws a {@link JsonError} for anything that is not a JSON value.
 */
export function* partsOfCbor(bytes: Input): Generator<string, void> {
  const input = new CborInput(bytes);
  const open: Open[] = [];
  do {
    const parent = open.at(-1);
    if (parent !== undefined && parent.read === parent.count) {
      open.pop();
      yield parent.isMap ? "}" : "]";
      continue;
    }
    const place = parent === undefined ? 0 : parent.read++;
    if (place > 0) yield parent!.isMap && place % 2 === 1 ? ":" : ",";
    const major = input.major();
    if (major === Major.Array || major === Major.Map) {
      const isMap = major === Major.Map;
      open.push({ isMap, count: (isMap ? 2 : 1) * Number(input.argument()), read: 0 });
      yield isMap ? "{" : "[";
    } else if (major === Major.Tag) yield* input.packedArray();
    else if (major === Major.Text) yield* input.string();
    else yield input.scalar();
  } while (open.length > 0);
  if (!input.isAtEnd) throw malformed("bytes follow the document");
}

class CborInput {
  constructor(private readonly input: Input) {}

  get isAtEnd(): boolean {
    return this.input.left === 0;
  }

  /** Returns the major type of the next item, without consuming it. */
  major(): number {
    const first = this.#having(1).byte();
    this.input.position--;
    return first >> 5;
  }

  /** Consumes the head of an item, and returns its number: an integer, a length or a tag. */
  argument(): number | bigint {
    const info = this.#having(1).byte() & 0x1f;
    if (info < FIRST_SIZED) return info;
    if (info === FIRST_SIZED) return this.#view(1).getUint8(0);
    if (info === FIRST_SIZED + 1) return this.#view(2).getUint16(0);
    if (info === FIRST_SIZED + 2) return this.#view(4).getUint32(0);
    if (info === FIRST_SIZED + 3) return this.#view(8).getBigUint64(0);
    throw malformed("an item has no definite length");
  }

  scalar(): string {
    const major = this.major();
    if (major === Major.Simple) return this.#simple();
    const argument = this.argument();
    if (major === Major.Unsigned) return String(argument);
    if (major === Major.Negative) return String(-1n - BigInt(argument));
    throw malformed("it has a byte string");
  }

  *string(): Generator<string, void> {
    yield '"';
    for (let left = Number(this.argument()); left > 0; left -= STEP_BYTES) {
      yield quoted(this.#having(left).text(Math.min(left, STEP_BYTES))).slice(1, -1);
    }
    yield '"';
  }

  *packedArray(): Generator<string, void> {
    const packing = PACKINGS.get(Number(this.argument()));
    if (packing === undefined || this.major() !== Major.Bytes) throw malformed("it has an unknown tag");
    const [size, read] = packing;
    const length = Number(this.argument());
    if (length % size !== 0) throw malformed("a packed array ends within a number");
    yield "[";
    for (let done = 0; done < length; done += STEP_BYTES) {
      const view = this.#view(Math.min(length - done, STEP_BYTES));
      for (let at = 0; at < view.byteLength; at += size) yield `${done + at > 0 ? "," : ""}${read(view, at)}`;
    }
    yield "]";
  }

  /**
   * Reads true, false, null or a float as JSON text. A lone float is a double, saved at a lesser width only if that
   * loses nothing.
   */
  #simple(): string {
    const info = this.#having(1).byte() & 0x1f;
    const word = WORDS.get(info);
    if (word !== undefined) return word;
    let value = NaN;
    if (info === FIRST_SIZED + 1) value = this.#view(2).getFloat16(0);
    else if (info === FIRST_SIZED + 2) value = this.#view(4).getFloat32(0);
    else if (info === FIRST_SIZED + 3) value = this.#view(8).getFloat64(0);
    if (!Number.isFinite(value)) throw malformed("it has a value that JSON lacks");
    return floatText(value);
  }

  /** Consumes this many bytes. */
  #view(bytes: number): DataView {
    return this.#having(bytes).view(bytes);
  }

  /** Returns the input, after checking that it has this many bytes left. */
  #having(bytes: number): Input {
    if (bytes > this.input.left) throw malformed("it ends too early");
    return this.input;
  }
}

function malformed(why: string): JsonError {
  return new JsonError(`ERR the document's CBOR is malformed: ${why}`);
}
