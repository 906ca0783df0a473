/** What an export to a URL says while it runs. Only `equal` and `behind` go to standard output. */

import { Bar } from "../framework/bar.ts";
import type { Io } from "../framework/io.ts";
import type { Applied, Progress } from "../../core/bulk/outbound/copier.ts";
import type { CopyListener } from "../../core/bulk/outbound/follow.ts";
import { duration } from "../../core/platform/quantities.ts";
import { excerpt } from "../../core/platform/text.ts";

/** A wait for a search index is reported once it has lasted this long. */
const LONG_WAIT_MS = 1000;

export class CopyReport implements CopyListener, Disposable {
  readonly #reading: Bar;
  #pass: Bar | undefined;
  /** When the export last finished applying a set of changes to its target, or undefined before the first time. */
  #appliedMs: number | undefined;
  #isEqual = false;
  /** The search indexes that the export has said it waits for. */
  readonly #awaited = new Set<string>();

  constructor(private readonly io: Io, private readonly address: string, keysExpected: number) {
    this.#reading = new Bar(io, keysExpected);
  }

  reading(keys: number): void {
    this.#reading.show(keys, keys, " read");
  }

  readonly applying: Progress = (pass, done, total) => {
    if (done === 0) this.#pass = new Bar(this.io, total);
    else if (this.#pass?.isLong) this.#pass.show(done, done, ` ${pass}`);
  };

  readonly building = (name: string, share: number, waitedMs: number): void => {
    if (waitedMs < LONG_WAIT_MS) return;
    const { io, address } = this;
    if (!this.#awaited.has(name)) io.err(`waiting for ${address} to build the search index ${excerpt(name)}`);
    this.#awaited.add(name);
    io.progress?.(`building: ${Math.floor(100 * share)} % of ${excerpt(name)}`);
  };

  applied({ keys, swept }: Applied, lagMs: number): void {
    const { io, address } = this;
    const formerMs = this.#appliedMs;
    const nowMs = this.#appliedMs = performance.now();
    io.progress?.("");
    if (swept > 0) io.err(`${swept} keys that only ${address} had were deleted`);
    if (formerMs === undefined) return io.err(`${keys} keys were copied to ${address}`);
    io.progress?.(
      `following: ${keys} keys in the last round, ${Math.ceil(1000 * keys / (nowMs - formerMs))}/s, lag ${
        duration(lagMs)
      }`,
    );
  }

  equal(isEqual: boolean): void {
    this.#isEqual = isEqual;
    this.io.progress?.("");
    this.io.out(
      isEqual
        ? `equal: ${this.address} has every write so far\n`
        : `behind: ${this.address} may lack writes\n`,
    );
  }

  failed(): void {
    if (this.#isEqual) this.equal(false);
  }

  [Symbol.dispose](): void {
    this.io.progress?.("");
  }
}
