/** The manual's page for Redis users lists the commands that kv has. */

import { assert } from "@std/assert";
import { PAGE, withCommandTable } from "../../../scripts/redis_commands.ts";

Deno.test("the table of Redis commands is current", () => {
  const page = Deno.readTextFileSync(PAGE);
  assert(
    withCommandTable(page) === page,
    "commands/manual/redis.md is out of date: run deno task redis:commands",
  );
});
