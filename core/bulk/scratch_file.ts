/** An append-only temporary file, for what does not fit in memory. */

import { known } from "../platform/assert.ts";
import { DiskError, type DiskFile } from "../platform/ports.ts";

/** A range of the file. */
export interface Extent {
  readonly position: number;
  readonly length: number;
}

/** An append-only temporary file. It is opened at the first append, so small jobs need no disk. */
export class ScratchFile implements Disposable {
  #file: DiskFile | undefined;
  #bytes = 0;

  constructor(private readonly open: () => DiskFile) {}

  get length(): number {
    return this.#bytes;
  }

  append(bytes: Uint8Array): Extent {
    const position = this.#bytes;
    (this.#file ??= this.open()).write(bytes, position);
    this.#bytes += bytes.length;
    return { position, length: bytes.length };
  }

  /** Reads a range of the file into a buffer of its own. */
  read({ position, length }: Extent): Uint8Array<ArrayBuffer> {
    const file = known(this.#file, "the file of an extent");
    const bytes = new Uint8Array(length);
    if (file.read(bytes, position) === length) return bytes;
    throw new DiskError("io", file.path, "a temporary file has been cut off");
  }

  [Symbol.dispose](): void {
    this.#file?.close();
  }
}
