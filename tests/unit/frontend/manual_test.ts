/** The manual lists the commands and parameters that kv has. */

import { assert } from "@std/assert";
import { TABLES, urlOf, withTable } from "../../../scripts/redis_commands.ts";

for (const table of TABLES) {
  Deno.test(`the table of Redis ${table.head[1]} is current`, () => {
    const text = Deno.readTextFileSync(urlOf(table));
    assert(withTable(text, table) === text, `${table.page} is out of date: run deno task redis:commands`);
  });
}
