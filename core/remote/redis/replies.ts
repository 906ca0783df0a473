/** Decodes the replies of another Redis as they arrive. No byte is read twice, however many chunks a reply spans. */

import { byteAt, readBinary } from "../../platform/bytes.ts";
import { STRING_BYTES_MAX, TEXT_BYTES_MAX } from "../../platform/limits.ts";

const LINE_BYTES_MAX = 64 << 10;
const DEPTH_MAX = 32;
const LINE_END_BYTES = 2;
const [STATUS, ERROR, INTEGER, BULK, ARRAY] = Array.from("+-:$*", (mark) => mark.charCodeAt(0));

export class ErrorReply {
  constructor(readonly text: string) {}
}

/** A reply of RESP2. Strings are binary. */
export type RemoteReply = string | Uint8Array | number | null | ErrorReply | readonly RemoteReply[];

/** The form in which bulk strings are wanted. Only bytes can hold the longest ones. */
export type BulkForm = "text" | "bytes";

export interface ReplyReceiver {
  /** Returns the form for the reply that is being decoded. */
  bulkForm(): BulkForm;
  reply(reply: RemoteReply): void;
}

/** The error for input that cannot be decoded. The decoder must not be used afterwards. */
export class BadReply extends Error {
  override name = "BadReply";
}

export class ReplyDecoder {
  /** The arrays that still lack items, outermost first. */
  readonly #arrays: { readonly items: RemoteReply[]; readonly length: number }[] = [];
  /** The start of a line that the last chunk has cut off. It is empty while `#bulk` is set. */
  #line = "";
  /** A bulk string that the last chunk has cut off, with room for its line end. */
  #bulk: { readonly bytes: Uint8Array; filled: number } | undefined;

  constructor(private readonly receiver: ReplyReceiver) {}

  /** Passes on the replies that end in this chunk. Their bytes may be views of it. @throws BadReply */
  feed(chunk: Uint8Array): void {
    let at = this.#fillBulk(chunk);
    if (at === chunk.length) return;
    const text = readBinary(chunk);
    while (at < text.length) {
      const end = text.indexOf("\n", at) + 1;
      if (end === 0) return this.#holdLine(text.slice(at));
      const length = this.#takeLine(this.#line + text.slice(at, end));
      this.#line = "";
      at = end;
      if (length === undefined) continue;
      at += length + LINE_END_BYTES;
      if (at > text.length) {
        this.#bulk = { bytes: new Uint8Array(length + LINE_END_BYTES), filled: 0 };
        this.#fillBulk(chunk.subarray(end));
      } else if (this.receiver.bulkForm() === "text") this.#add(text.slice(end, end + length));
      else this.#add(new Uint8Array(chunk.buffer, chunk.byteOffset + end, length));
    }
  }

  #holdLine(start: string): void {
    this.#line += start;
    if (this.#line.length > LINE_BYTES_MAX) throw notRedis();
  }

  /** Decodes a whole line. If a bulk string follows it, returns the length of that. */
  #takeLine(line: string): number | undefined {
    const mark = byteAt(line, 0);
    const content = line.slice(1, -LINE_END_BYTES);
    if (mark === STATUS) return void this.#add(content);
    if (mark === ERROR) return void this.#add(new ErrorReply(content));
    const number = Number(content);
    if (!Number.isInteger(number)) throw notRedis();
    if (mark === INTEGER) this.#add(number);
    else if (mark !== BULK && mark !== ARRAY) throw notRedis();
    else if (number < 0) this.#add(null);
    else if (mark === BULK) return this.#checkedLength(number);
    else if (number === 0) this.#add([]);
    else if (this.#arrays.push({ items: [], length: number }) > DEPTH_MAX) throw notRedis();
  }

  #checkedLength(length: number): number {
    const max = this.receiver.bulkForm() === "text" ? TEXT_BYTES_MAX : STRING_BYTES_MAX;
    if (length > max) throw new BadReply(`it sends a string of ${length} bytes, over the limit of ${max}`);
    return length;
  }

  /** Continues a bulk string that was cut off, and returns how many of the bytes belong to it. */
  #fillBulk(chunk: Uint8Array): number {
    const bulk = this.#bulk;
    if (bulk === undefined) return 0;
    const own = chunk.subarray(0, bulk.bytes.length - bulk.filled);
    bulk.bytes.set(own, bulk.filled);
    bulk.filled += own.length;
    if (bulk.filled === bulk.bytes.length) {
      const content = bulk.bytes.subarray(0, -LINE_END_BYTES);
      this.#bulk = undefined;
      this.#add(this.receiver.bulkForm() === "text" ? readBinary(content) : content);
    }
    return own.length;
  }

  #add(value: RemoteReply): void {
    const arrays = this.#arrays;
    for (; arrays.length > 0; arrays.pop()) {
      const { items, length } = arrays[arrays.length - 1]!;
      if (items.push(value) < length) return;
      value = items;
    }
    this.receiver.reply(value);
  }
}

function notRedis(): BadReply {
  return new BadReply("its reply is not in Redis' protocol");
}
