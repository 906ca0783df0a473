/** Writes an RDB file that Redis 7.0 and its successors load, as a stream. */

import { type Encoder, StreamEncoder } from "./write_stream.ts";
import type { CollectionType, Item, Part } from "../collections/parts.ts";
import type { Entry } from "../entry.ts";
import type { Extent, ScratchFile } from "../scratch_file.ts";
import { parseDouble } from "../../keyspace/redis/numbers.ts";
import { known } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { Checksum } from "../../rdb/checksum.ts";
import { Opcode, RDB_VERSION, ValueType } from "../../rdb/format.ts";
import { encodeByte, encodeDouble, encodeLength, encodeString, littleEndian } from "../../rdb/output.ts";

const BUFFER_BYTES = 1 << 16;

/** The plain encodings. Redis packs small collections when it loads them. */
const TYPES: Readonly<Record<CollectionType, number>> = {
  list: ValueType.List,
  set: ValueType.Set,
  hash: ValueType.Hash,
  zset: ValueType.SortedSet,
  stream: ValueType.StreamWithCounters,
};

export class RdbWriter {
  readonly #checksum = new Checksum();
  #buffered = `REDIS${String(RDB_VERSION).padStart(4, "0")}`;
  #space = 0;
  /** The collection whose last part has yet to come. Its count must precede it, so its parts wait in the scratch file. */
  #open: { readonly encoder: Encoder; readonly parts: Extent[] } | undefined;

  constructor(
    private readonly out: (bytes: Uint8Array) => void,
    private readonly scratch: ScratchFile,
    private readonly nowMs: number,
  ) {
    this.#write(
      encodeByte(Opcode.Property) + encodeString("ctime") + encodeString(`${Math.floor(nowMs / 1000)}`),
    );
    this.#write(encodeByte(Opcode.Database) + encodeLength(this.#space));
  }

  library(code: string): void {
    this.#write(encodeByte(Opcode.Library) + encodeString(code));
  }

  /** No key may occur twice. */
  add(entry: Entry): void {
    const { value, part } = entry;
    if (part !== undefined) return this.#addPart(entry, part);
    this.#begin(entry, ValueType.String, value.length);
    this.#writeBytes(value);
  }

  end(): void {
    this.#write(encodeByte(Opcode.End));
    this.#flush();
    this.out(bytesFromBinary(this.#checksum.text));
  }

  #addPart(entry: Entry, { type, items, isFirst, isLast }: Part): void {
    if (isFirst) {
      this.#open = {
        encoder: type === "stream" ? new StreamEncoder(this.nowMs) : new MemberEncoder(type),
        parts: [],
      };
    }
    const { encoder, parts } = known(this.#open, "the first part of a collection");
    const text = encoder.encode(items);
    if (!isLast) return void parts.push(this.scratch.append(bytesFromBinary(text)));
    this.#open = undefined;
    this.#begin(entry, TYPES[type], encoder.count);
    for (const extent of parts) this.#writeBytes(this.scratch.read(extent));
    this.#write(text);
  }

  #begin({ space = 0, key, expiresMs }: Entry, type: number, length: number): void {
    if (space !== this.#space) this.#write(encodeByte(Opcode.Database) + encodeLength(this.#space = space));
    if (expiresMs !== undefined) {
      this.#write(encodeByte(Opcode.ExpiryMs) + littleEndian(Math.ceil(expiresMs), 8));
    }
    this.#write(encodeByte(type) + encodeString(readBinary(key)) + encodeLength(length));
  }

  #write(text: string): void {
    if ((this.#buffered += text).length >= BUFFER_BYTES) this.#flush();
  }

  #writeBytes(bytes: Uint8Array): void {
    if (bytes.length < BUFFER_BYTES) return this.#write(readBinary(bytes));
    this.#flush();
    this.#emit(bytes);
  }

  #flush(): void {
    this.#emit(bytesFromBinary(this.#buffered));
    this.#buffered = "";
  }

  #emit(bytes: Uint8Array): void {
    this.#checksum.add(bytes);
    this.out(bytes);
  }
}

class MemberEncoder implements Encoder {
  count = 0;

  constructor(private readonly type: CollectionType) {}

  encode(items: readonly Item[]): string {
    this.count += items.length;
    return items.flatMap(({ words }) =>
      this.type === "zset"
        ? [encodeString(words[0]!), encodeDouble(parseDouble(words[1]!))]
        : words.map(encodeString)
    ).join("");
  }
}
