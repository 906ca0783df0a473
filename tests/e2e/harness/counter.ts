/** A client that notices every failed or doubled write. */

import { assertEquals } from "@std/assert";
import { SteadyCheck } from "./steady_check.ts";
import type { Connection } from "../../releases/connection.ts";

const INCREMENT_PAUSE_MS = 20;

/** Increments one key. Every error, and every reply but the next number, is a failure. */
export class Counter extends SteadyCheck {
  constructor(redis: Connection, key = "counter") {
    super(INCREMENT_PAUSE_MS, async (count) => assertEquals(await redis.send("INCR", key), count));
  }
}
