/** A progress bar for commands that handle many keys. */

import type { Io } from "./io.ts";

const BAR_WIDTH = 30;
const SHOW_EVERY_MS = 100;

/** `[#########      ]  60 %  12000 keys`, on a terminal. */
export class Bar {
  #shownMs = 0;

  /** @param total 0 if the total is unknown */
  constructor(private readonly io: Io, private readonly total: number) {}

  show(done: number, keys: number, more = ""): void {
    const nowMs = performance.now();
    if (this.io.progress === undefined || nowMs - this.#shownMs < SHOW_EVERY_MS) return;
    this.#shownMs = nowMs;
    const share = Math.min(1, done / this.total);
    const full = Math.round(BAR_WIDTH * share);
    const bar = this.total === 0
      ? ""
      : `[${"#".repeat(full)}${" ".repeat(BAR_WIDTH - full)}] ${
        String(Math.floor(100 * share)).padStart(3)
      } %  `;
    this.io.progress(`${bar}${keys} keys${more}`);
  }

  end(): void {
    this.io.progress?.("");
  }
}
