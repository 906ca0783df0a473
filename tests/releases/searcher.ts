/** A client that searches without a break, and notices every failed or wrong search. */

import { assertEquals } from "@std/assert";
import type { Connection } from "./connection.ts";
import { searchReplies } from "./server_data.ts";
import { SteadyCheck } from "../e2e/harness/steady_check.ts";

const SEARCH_PAUSE_MS = 50;

/** Repeats the searches of {@link searchReplies}. Every error, and every reply but the expected one, is a failure. */
export class Searcher extends SteadyCheck {
  /** `expected` is undefined for a release without search, and nothing is sent then. */
  constructor(redis: Connection, expected: unknown[] | undefined) {
    super(SEARCH_PAUSE_MS, async () => {
      if (expected !== undefined) assertEquals(await searchReplies(redis), expected);
    });
  }
}
