/** What has come from the source, and is not yet used. Redis drops a replica that lets it pile up over there. */

import { ScratchFile } from "../../bulk/scratch_file.ts";
import type { DiskFile } from "../../platform/ports.ts";

/** The most bytes that the backlog keeps in memory, and the size of each temporary file. */
export const SEGMENT_BYTES = 32 << 20;
const CHUNKS_MAX = 4096;
const READ_BYTES = 256 << 10;

/** A queue of the bytes received from the source, which spills to temporary files. */
export class PsyncBacklog implements Disposable {
  bytes = 0;
  /** The temporary files, oldest first. Each but the last is full. */
  readonly #files: { readonly file: ScratchFile; written: number; read: number }[] = [];
  /** The chunks in memory, which come before all that is in files. */
  readonly #chunks: Uint8Array[] = [];

  constructor(private readonly openScratch: () => DiskFile, private readonly segmentBytes = SEGMENT_BYTES) {}

  push(chunk: Uint8Array): void {
    const files = this.#files;
    if (files.length === 0 && this.bytes < this.segmentBytes && this.#chunks.length < CHUNKS_MAX) {
      // A short read may have a large buffer.
      this.#chunks.push(new Uint8Array(chunk));
    } else {
      if ((files.at(-1)?.written ?? Infinity) >= this.segmentBytes) {
        files.push({ file: new ScratchFile(this.openScratch), written: 0, read: 0 });
      }
      files.at(-1)!.written += files.at(-1)!.file.append(chunk).length;
    }
    this.bytes += chunk.length;
  }

  /** Puts unused bytes back at the front of the queue. */
  unshift(chunk: Uint8Array): void {
    if (chunk.length > 0) this.#chunks.unshift(chunk);
    this.bytes += chunk.length;
  }

  /** Removes and returns the oldest bytes, or none if the queue is empty. */
  shift(): Uint8Array {
    const taken = this.#chunks.length === 0 && this.bytes > 0 ? this.#fromFile() : this.#fromMemory();
    this.bytes -= taken.length;
    return taken;
  }

  #fromMemory(): Uint8Array {
    let count = 0;
    for (let bytes = 0; count < this.#chunks.length && bytes < READ_BYTES;) {
      bytes += this.#chunks[count++]!.length;
    }
    return Buffer.concat(this.#chunks.splice(0, count));
  }

  #fromFile(): Uint8Array {
    const first = this.#files[0]!;
    const length = Math.min(READ_BYTES, first.written - first.read);
    const bytes = first.file.read({ position: first.read, length });
    if ((first.read += length) === first.written) this.#files.shift()!.file[Symbol.dispose]();
    return bytes;
  }

  [Symbol.dispose](): void {
    for (const { file } of this.#files.splice(0)) file[Symbol.dispose]();
    this.#chunks.length = this.bytes = 0;
  }
}
