/** Redis logs XADD IDMP without the deduplication window that its parameters give, so a replay needs the source's. */

import type { RedisConnection } from "../redis/connection.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { DEFAULT_WINDOW, type Window, WINDOW_MAX } from "../../keyspace/serial/window.ts";

const PARAMETERS = { seconds: "stream-idmp-duration", count: "stream-idmp-maxsize" } as const;

/**
 * Reads the window among directives, each of which is a name and its values. The last one wins. Returns undefined if
 * none names it.
 */
export function streamWindowIn(directives: readonly Args[]): Window | undefined {
  const valueOf = (field: keyof Window) => {
    const value = Number(directives.findLast(([name]) => name === PARAMETERS[field])?.[1]);
    return Number.isInteger(value) && value >= 1 && value <= WINDOW_MAX[field] ? value : undefined;
  };
  const seconds = valueOf("seconds");
  const count = valueOf("count");
  if (seconds === undefined && count === undefined) return undefined;
  return { seconds: seconds ?? DEFAULT_WINDOW.seconds, count: count ?? DEFAULT_WINDOW.count };
}

/** Asks a Redis for its window. Resolves with undefined if it has none, or does not tell this user. */
export async function askStreamWindow(redis: Pick<RedisConnection, "optional">): Promise<Window | undefined> {
  const words = await redis.optional<Args>("CONFIG", "GET", "stream-idmp-*") ?? [];
  return streamWindowIn(words.flatMap((_, i) => i % 2 === 0 ? [words.slice(i, i + 2)] : []));
}
