/** Creates the search indexes of a backup, an RDB file or a live Redis. */

import type { LoadOptions } from "../bulk/options.ts";
import type { Destination } from "../../core/bulk/destination.ts";
import { creatingCalls, presentIndexes, supportedIndexes, withoutHints } from "../../core/bulk/indexes.ts";
import type { StoredIndex } from "../../core/keyspace/redis/search/catalog.ts";
import { excerpt } from "../../core/platform/text.ts";
import { ReplyError } from "../../core/router/calls.ts";

/**
 * Creates the source's indexes in the cluster. An existing index that differs stays unless --replace is given. The keys
 * are in place by now, so a refused index only causes a warning.
 *
 * @param others what --replace does to the indexes that only the cluster has
 */
export async function loadIndexes(
  { io, replaces }: LoadOptions,
  { client, redis }: Destination,
  indexes: readonly StoredIndex[],
  others: "drop" | "keep",
): Promise<void> {
  const dropsOthers = replaces && others === "drop";
  if (indexes.length === 0 && !dropsOthers) return;
  const warn = (text: string) => io.err(`warning: ${text}`);
  const present = await presentIndexes(client);
  const wanted = supportedIndexes(indexes, warn);
  for (const { name } of dropsOthers ? present : []) {
    if (wanted.some((index) => index.name === name)) continue;
    await redis.callIn(0)("ft.dropindex", name);
    io.err(`the search index ${excerpt(name)} was dropped`);
  }
  for (const index of wanted) {
    const title = `the search index ${excerpt(index.name)}`;
    const former = present.find(({ name }) => name === index.name);
    if (former !== undefined && !replaces) {
      const lacksAlias = index.aliases.some((alias) => !former.aliases.includes(alias));
      if (withoutHints(former).id !== withoutHints(index).id || lacksAlias) {
        warn(`${title} differs from the source, and stays without --replace`);
      }
      continue;
    }
    try {
      const dropping = former === undefined ? [] : [["ft.dropindex", index.name]];
      await redis.multi(0, [...dropping, ...creatingCalls(index)]);
      io.err(`${title} was created`);
    } catch (error) {
      if (!(error instanceof ReplyError && ["ERR", "NOPERM", "OOM"].includes(error.kind))) throw error;
      warn(`${title} is left out: ${error.message}`);
    }
  }
}
