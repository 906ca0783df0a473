/** Undoes a blocking pop whose client has gone before the reply. */

import type { Args } from "../keyspace/redis/command.ts";

/**
 * The command that puts the elements of the reply back. Undefined if it has none, or if they are safe: BLMOVE has stored its
 * element, and XREADGROUP has left its entries pending.
 */
export function pushBackOf(args: Args, reply: string): Args | undefined {
  const [key, ...items] = scalarsOf(reply);
  if (key === undefined || items.length === 0) return undefined;
  switch (args[0]!.toLowerCase()) {
    case "blpop":
      return ["lpush", key, ...items];
    case "brpop":
      return ["rpush", key, ...items];
    case "blmpop":
      return [
        args[3 + Number(args[2])]!.toLowerCase() === "left" ? "lpush" : "rpush",
        key,
        ...items.reverse(),
      ];
    case "bzpopmin":
    case "bzpopmax":
    case "bzmpop":
      // Members and scores become scores and members. A member that has been added again keeps its newer score.
      return ["zadd", key, "nx", ...items.reverse()];
    default:
      return undefined;
  }
}

/** The bulk strings and doubles of a reply in RESP2 or RESP3, without its nesting. */
function scalarsOf(reply: string): string[] {
  const scalars: string[] = [];
  for (let at = 0; at < reply.length;) {
    const end = reply.indexOf("\r\n", at);
    const [mark, text] = [reply[at], reply.slice(at + 1, end)];
    at = end + 2;
    if (mark === ",") scalars.push(text);
    if (mark !== "$" || text === "-1") continue;
    scalars.push(reply.slice(at, at + Number(text)));
    at += Number(text) + 2;
  }
  return scalars;
}
