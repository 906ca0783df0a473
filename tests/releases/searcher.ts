/** A client that searches without a break, and notices every failed or wrong search. */

import { assertEquals } from "@std/assert";
import type { Connection } from "./connection.ts";
import { searchReplies } from "./server_data.ts";
import { pause } from "../e2e/harness/process.ts";
import { messageOf } from "../../core/platform/errors.ts";

const SEARCH_PAUSE_MS = 50;

/** Repeats the searches of {@link searchReplies}. Every error, and every reply but the expected one, is a failure. */
export class Searcher implements AsyncDisposable {
  readonly failures: string[] = [];
  readonly #running: Promise<void>;
  #isStopping = false;

  /** `expected` is undefined for a release without search, and nothing is sent then. */
  constructor(redis: Connection, expected: unknown[] | undefined) {
    this.#running = this.#run(redis, expected).catch((error) => void this.failures.push(messageOf(error)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  async #run(redis: Connection, expected: unknown[] | undefined): Promise<void> {
    while (expected !== undefined && !this.#isStopping) {
      assertEquals(await searchReplies(redis), expected);
      await pause(SEARCH_PAUSE_MS);
    }
  }
}
