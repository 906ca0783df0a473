/** Writes the table of commands into the manual's page for Redis users: `deno task redis:commands`. */

import { ALL_COMMANDS } from "../core/frontend/catalog.ts";

export const PAGE = new URL("../commands/manual/redis.md", import.meta.url);

/** The page with a current table, formatted as `deno fmt` does. */
export function withCommandTable(page: string): string {
  const groups = Map.groupBy(ALL_COMMANDS.values().map(({ command }) => command), ({ group }) => group);
  const rank = (group: string) => group === "refused" ? "~" : group;
  const rows = [...groups].sort(([a], [b]) => rank(a) < rank(b) ? -1 : 1).map(([group, commands]) => [
    group,
    commands.map(({ name }) => name.toUpperCase()).sort().join(" "),
  ]);
  const head = ["group", "commands"];
  const widths = head.map((_, i) => Math.max(...[head, ...rows].map((row) => row[i]!.length)));
  const table = [head, widths.map((width) => "-".repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, i) => cell.padEnd(widths[i]!)).join(" | ")} |\n`).join("");
  const old = /^\| group +\| commands.*\n(\|.*\n)*/m;
  if (!old.test(page)) throw new Error("the page has no table of commands");
  return page.replace(old, table);
}

if (import.meta.main) Deno.writeTextFileSync(PAGE, withCommandTable(Deno.readTextFileSync(PAGE)));
