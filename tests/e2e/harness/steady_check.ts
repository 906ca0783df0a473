/** The loop of a client that must never see a failure while a test disturbs the servers. */

import { pause } from "./process.ts";
import { messageOf } from "../../../core/platform/errors.ts";

/** Repeats a check until it is disposed of, or until the check throws. Rounds count from 1. */
export class SteadyCheck implements AsyncDisposable {
  readonly failures: string[] = [];
  readonly #running: Promise<void>;
  #isStopping = false;

  constructor(pauseMs: number, check: (round: number) => Promise<void>) {
    this.#running = this.#run(pauseMs, check).catch((error) => void this.failures.push(messageOf(error)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  async #run(pauseMs: number, check: (round: number) => Promise<void>): Promise<void> {
    for (let round = 1; !this.#isStopping; round++) {
      await check(round);
      await pause(pauseMs);
    }
  }
}
