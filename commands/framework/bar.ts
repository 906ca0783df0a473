/** A progress bar for commands that handle many keys. */

import type { Io } from "./io.ts";
import { duration } from "../../core/platform/quantities.ts";

const BAR_WIDTH = 20;
const SHOW_EVERY_MS = 100;
/** The time after which the bar shows a rate and the time left. Earlier estimates say little. */
const LONG_MS = 1000;

/** A progress bar on a terminal, such as `[#########      ]  60 %  12000 keys, 4000/s, 2 s left`. */
export class Bar implements Disposable {
  #shownMs = 0;
  readonly #startMs = performance.now();
  /** The time when the current pass of the work began. The count of keys starts anew with each pass. */
  #passMs = this.#startMs;
  #keys = 0;

  /** Creates a bar for `total` units of work, which is 0 if the total is unknown. */
  constructor(private readonly io: Io, private readonly total: number) {}

  get isLong(): boolean {
    return performance.now() - this.#startMs >= LONG_MS;
  }

  show(done: number, keys: number, more = ""): void {
    if (this.io.progress === undefined) return;
    const nowMs = performance.now();
    if (keys < this.#keys) this.#passMs = nowMs;
    this.#keys = keys;
    if (nowMs - this.#shownMs < SHOW_EVERY_MS) return;
    this.#shownMs = nowMs;
    const share = Math.min(1, done / this.total);
    const full = Math.round(BAR_WIDTH * share);
    const bar = this.total === 0
      ? ""
      : `[${"#".repeat(full)}${" ".repeat(BAR_WIDTH - full)}] ${
        String(Math.floor(100 * share)).padStart(3)
      } %  `;
    const passMs = nowMs - this.#passMs;
    const leftMs = (nowMs - this.#startMs) * (1 - share) / share;
    const rate = passMs >= LONG_MS ? `, ${Math.round(1000 * keys / passMs)}/s` : "";
    const left = this.isLong && share > 0 && share < 1 ? `, ${duration(Math.max(1000, leftMs))} left` : "";
    this.io.progress(`${bar}${keys} keys${more}${rate}${left}`);
  }

  [Symbol.dispose](): void {
    this.end();
  }

  end(): void {
    this.io.progress?.("");
  }
}
