/** A client that notices every failed or doubled write. */

import { assertEquals } from "@std/assert";
import { pause } from "./process.ts";
import type { Connection } from "../../releases/connection.ts";
import { messageOf } from "../../../core/platform/errors.ts";

const INCREMENT_PAUSE_MS = 20;

/** Increments one key. Every error, and every reply but the next number, is a failure. */
export class Counter implements AsyncDisposable {
  readonly failures: string[] = [];
  readonly #running: Promise<void>;
  #isStopping = false;

  constructor(redis: Connection) {
    this.#running = this.#run(redis).catch((error) => void this.failures.push(messageOf(error)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  async #run(redis: Connection): Promise<void> {
    for (let count = 1; !this.#isStopping; count++) {
      assertEquals(await redis.send("INCR", "counter"), count);
      await pause(INCREMENT_PAUSE_MS);
    }
  }
}
