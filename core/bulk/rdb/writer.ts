/** Writes an RDB file, as a stream. */

import type { Encoder } from "../../keyspace/transit/encoder.ts";
import { type Stash, StreamEncoder } from "../../keyspace/serial/write_stream.ts";
import type { Part } from "../../keyspace/transit/parts.ts";
import type { Entry } from "../entry.ts";
import type { Extent, ScratchFile } from "../scratch_file.ts";
import { known } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary, writeBinary } from "../../platform/bytes.ts";
import { Checksum } from "../../rdb/checksum.ts";
import { Opcode, ValueType } from "../../rdb/format.ts";
import { encodeByte, encodeLength, encodeString, littleEndian } from "../../rdb/output.ts";
import { encoderFor } from "../../keyspace/serial/write_values.ts";
import { type Catalog, encodeCatalog } from "../../keyspace/redis/search/catalog.ts";
import { INDEXES_PROPERTY } from "./indexes.ts";
import { OWN_PROPERTY, SELECTION_PROPERTY } from "../redis_files.ts";
import type { Selection } from "../selection.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { sliceIn } from "../../keyspace/transit/slices.ts";

const BUFFER_BYTES = 1 << 16;

/** Writes keys as an RDB file, in one pass. No key may be added twice. */
export class RdbWriter {
  readonly #checksum = new Checksum();
  /** The output that has not been passed on is in the first `#length` bytes. */
  readonly #buffer = new Uint8Array(BUFFER_BYTES);
  #length = 0;
  #space = 0;
  /**
   * The collection whose members are still arriving. RDB puts the number of members before them, so they wait in a
   * temporary file.
   */
  #open: { readonly encoder: Encoder; readonly parts: Extent[] } | undefined;

  readonly #stash: Stash = (text) => {
    const extent = this.scratch.append(bytesFromBinary(text));
    return () => readBinary(this.scratch.read(extent));
  };

  constructor(
    private readonly out: (bytes: Uint8Array) => void,
    private readonly scratch: ScratchFile,
    private readonly nowMs: number,
    version: number,
  ) {
    this.#write(`REDIS${String(version).padStart(4, "0")}`);
    this.#write(OWN_PROPERTY);
    this.#property("ctime", `${Math.floor(nowMs / 1000)}`);
    this.#write(encodeByte(Opcode.Database) + encodeLength(this.#space));
  }

  library(code: string): void {
    this.#write(encodeByte(Opcode.Library) + encodeString(code));
  }

  indexes(catalog: Catalog): void {
    if (catalog.length > 0) this.#property(INDEXES_PROPERTY, encodeCatalog(catalog));
  }

  selection(selection: Selection): void {
    this.#property(SELECTION_PROPERTY, selection);
  }

  addString(entry: Entry): void {
    this.#begin(entry, ValueType.String, encodeLength(entry.value.length));
    this.#writeBytes(entry.value);
  }

  end(): void {
    this.#write(encodeByte(Opcode.End));
    this.#flush();
    this.out(bytesFromBinary(this.#checksum.text));
  }

  /**
   * Adds a part of a key.
   *
   * @param firstMs for a hash with TTLs on fields, when the first of them expires
   * @param isExtended for a stream, whether it gets the encoding of Redis 8.8
   */
  *addPart(entry: Entry, part: Part, firstMs: number | undefined, isExtended = false): Steps<void> {
    const { type, items, isFirst, isLast } = part;
    if (type === "string") {
      if (isFirst) this.#begin(entry, ValueType.String, encodeLength(part.stringBytes!));
      return this.#write(sliceIn(part));
    }
    if (isFirst) {
      const encoder = isExtended
        ? new StreamEncoder(this.nowMs, true, this.#stash)
        : encoderFor(type, this.nowMs, firstMs, this.#stash);
      this.#open = { encoder, parts: [] };
    }
    const { encoder, parts } = known(this.#open, "the first part of a collection");
    const text = encoder.encode(items);
    if (!isLast) return void parts.push(this.scratch.append(bytesFromBinary(text)));
    this.#open = undefined;
    this.#begin(entry, encoder.code, encoder.head);
    for (const extent of parts) yield this.#writeBytes(this.scratch.read(extent));
    this.#write(text);
    for (const rest of encoder.tail?.() ?? []) yield this.#write(rest);
  }

  #begin({ space = 0, key, expiresMs }: Entry, type: number, head: string): void {
    if (space !== this.#space) this.#write(encodeByte(Opcode.Database) + encodeLength(this.#space = space));
    if (expiresMs !== undefined) {
      this.#write(encodeByte(Opcode.ExpiryMs) + littleEndian(Math.ceil(expiresMs), 8));
    }
    this.#write(encodeByte(type) + encodeLength(key.length));
    this.#writeBytes(key);
    this.#write(head);
  }

  #property(name: string, value: string): void {
    this.#write(encodeByte(Opcode.Property) + encodeString(name) + encodeString(value));
  }

  #write(text: string): void {
    if (text.length > BUFFER_BYTES) return this.#writeBytes(bytesFromBinary(text));
    if (this.#length + text.length > BUFFER_BYTES) this.#flush();
    writeBinary(text, this.#buffer, this.#length);
    this.#length += text.length;
  }

  #writeBytes(bytes: Uint8Array): void {
    if (this.#length + bytes.length > BUFFER_BYTES) this.#flush();
    if (bytes.length > BUFFER_BYTES) return this.#emit(bytes);
    this.#buffer.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  #flush(): void {
    if (this.#length > 0) this.#emit(this.#buffer.slice(0, this.#length));
    this.#length = 0;
  }

  #emit(bytes: Uint8Array): void {
    this.#checksum.add(bytes);
    this.out(bytes);
  }
}
