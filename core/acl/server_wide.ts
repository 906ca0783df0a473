/**
 * The commands of backup and monitoring tools. In Redis they show the whole server, whatever a user's key patterns
 * say. In kv they do so only if a rule has named them, since `+@all` must not open one tenant's data to another.
 *
 * In users stored by 0.4, even a rule that names one is confined. So a user records which ones were named since, and
 * an upgrade widens no rights.
 */

import type { Acl } from "./rules.ts";

const TITLES = ["sync", "dbsize", "info", "slowlog|get", "monitor", "client|list"] as const;
export type ServerWideTitle = typeof TITLES[number];

function isNamedIn(rules: readonly string[], title: string): boolean {
  const names = [`+${title}`, `+${title.split("|")[0]}`];
  return rules.flatMap((rule) => rule.toLowerCase().split(/[() ]/)).some((word) => names.includes(word));
}

/**
 * Returns `User.serverWide` after an edit of the user: the backup and monitoring commands that a rule has allowed by
 * name, and that therefore show the whole server.
 *
 * @param rules those of the edit, which has led to `acl`
 */
export function serverWideAfter(
  before: string | undefined,
  rules: readonly string[],
  acl: Acl,
): string | undefined {
  const present = acl.selectors.flatMap(({ commands }) => commands);
  const titles = TITLES.filter((title) =>
    (before?.split(" ").includes(title) || isNamedIn(rules, title)) && isNamedIn(present, title)
  );
  return titles.join(" ") || undefined;
}
