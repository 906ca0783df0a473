/** Decodes an uploaded unit as its parts arrive, so that no turn takes longer for a larger unit. */

import { joined, readBinary } from "../../platform/bytes.ts";
import { RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";
import { EMPTY_BYTES, Reader } from "../../../proto/wire.ts";

/** The protobuf tag of `RedisUnit.calls`, which is encoded first, and also that of `RedisCall.args`. */
const TAG = 10;
/** The most bytes of that tag and a length. */
const HEAD_BYTES_MAX = 11;

/** Decodes one `RedisUnit` from parts that may be cut anywhere. Its methods throw a RangeError for malformed input. */
export class UnitDecoder {
  /** The number of words in the calls so far. */
  words = 0;
  readonly #calls: string[][] = [];
  /** The bytes of the last call that are not read yet, without those of its last word, which `#wordLeft` counts. */
  #callLeft = 0;
  #wordLeft = 0;
  /** The end of the last part, if it may have only the start of a field's head. */
  #carry = EMPTY_BYTES;
  /** The fields that follow the calls. Once they have begun, they are only collected. */
  readonly #rest: Uint8Array[] = [];

  /** @param elementsMax bounds the calls and their words together */
  constructor(private readonly elementsMax: number) {}

  get callCount(): number {
    return this.#calls.length;
  }

  add(part: Uint8Array): void {
    if (this.#rest.length > 0) this.#rest.push(part);
    else this.#read(this.#carry.length === 0 ? part : joined([this.#carry, part]), HEAD_BYTES_MAX);
  }

  /** Reads what the last part has left. No part may follow. */
  end(): void {
    this.#read(this.#carry, 1);
    if (this.#callLeft + this.#wordLeft > 0) throw new RangeError("the message is cut off");
  }

  /** Returns the unit, after {@link end}. This decodes its other fields, which may have this many elements, at once. */
  unit(elementsMax: number): RedisUnit {
    const rest = RedisUnit.decode(new Reader(joined(this.#rest), elementsMax));
    return { ...rest, calls: [...this.#calls, ...rest.calls] };
  }

  /** Reads the bytes, and keeps their end for later if fewer than `headBytes` are left for the next head. */
  #read(bytes: Uint8Array, headBytes: number): void {
    const reader = new Reader(bytes);
    this.#readWord(reader, bytes);
    while (reader.len - reader.pos >= headBytes) {
      if (this.#callLeft === 0 && bytes[reader.pos] !== TAG) {
        this.#rest.push(bytes.subarray(reader.pos));
        reader.pos = reader.len;
      } else {
        this.#readHead(reader);
        this.#readWord(reader, bytes);
      }
    }
    this.#carry = bytes.subarray(reader.pos);
  }

  /** Begins the next call or word. */
  #readHead(reader: Reader): void {
    const from = reader.pos;
    if (reader.tag() !== TAG) throw new RangeError("a call has a field that is no word");
    const length = reader.uint32();
    if (this.#calls.length + this.words >= this.elementsMax) {
      throw new RangeError("it has more words than were announced");
    }
    if (this.#callLeft === 0) {
      this.#calls.push([]);
      this.#callLeft = length;
      return;
    }
    this.#callLeft -= reader.pos - from + length;
    if (this.#callLeft < 0) throw new RangeError("a word runs past the end of its call");
    this.#calls.at(-1)!.push("");
    this.#wordLeft = length;
    this.words++;
  }

  /** Reads as much of the last word as the bytes have. */
  #readWord(reader: Reader, bytes: Uint8Array): void {
    const length = Math.min(this.#wordLeft, reader.len - reader.pos);
    if (length === 0) return;
    const call = this.#calls.at(-1)!;
    call[call.length - 1] += readBinary(bytes, reader.pos, reader.pos += length);
    this.#wordLeft -= length;
  }
}
