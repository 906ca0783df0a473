/** The bound on the users' labels. */

import { assertEquals } from "@std/assert";
import { LABELLED_USERS_MAX, UserStats } from "../../../core/frontend/diagnosis/user_stats.ts";

Deno.test("user stats: users beyond the bound share one label, and no command is lost", () => {
  const stats = new UserStats();
  for (let i = 0; i < 2 * (LABELLED_USERS_MAX + 50); i++) {
    stats.of(`user${i % (LABELLED_USERS_MAX + 50)}`).commands++;
  }
  const { values } = stats.metrics()[0]!;
  assertEquals(values.length, LABELLED_USERS_MAX + 1);
  assertEquals([values[0], values.at(-1)], [[{ user: "user0" }, 2], [{ user: "other users" }, 100]]);
});
