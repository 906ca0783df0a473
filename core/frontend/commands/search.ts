/** FT.SEARCH, FT.AGGREGATE and FT.INFO outside a transaction or script, and the commands of search that kv lacks. */

import { timeoutOf } from "./databases.ts";
import { type ClientSession, Encoded, type Outcome, type SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import { QUERY_SPECS, type QueryKind } from "../../keyspace/redis/search/queries.ts";
import { Searches } from "../../router/search.ts";

/**
 * After a search has proved too long to run at once at an owner in this process (the direct path), this many further
 * searches of its index do not try that. The number doubles while the tries keep failing.
 */
const SKIPPED_SEARCHES = { first: 8, most: 128 } as const;

/**
 * Tries searches on the direct path, and backs off for an index on which that has failed. A search finds out that it is
 * too long for that path only after some milliseconds of work.
 */
export class DirectSearches {
  /**
   * The last index on which a search has proved too long for the direct path. `#skips` is how many more of its searches
   * skip that path.
   */
  #name = "";
  #skips = 0;
  /** The value of `#skips` after the next try on that index, if it fails too. */
  #nextSkips: number = SKIPPED_SEARCHES.first;

  /**
   * Tries to run the search at once, and returns its reply. That works only in a single-slot cluster whose owner is in
   * this process; otherwise the result is undefined.
   */
  attempt(session: ClientSession, args: Args): Encoded | undefined {
    if (args[1] === this.#name && this.#skips-- > 0) return undefined;
    const nowMs = session.world.clock.monotonicMs();
    const completion = session.lane.readDirectly?.(session.unitOf([args]), { nowMs });
    if (completion !== undefined || args[1] !== this.#name) this.#nextSkips = SKIPPED_SEARCHES.first;
    if (completion !== undefined) return new Encoded(completion.replies[0]!);
    this.#name = args[1]!;
    this.#skips = this.#nextSkips;
    this.#nextSkips = Math.min(2 * this.#skips, SKIPPED_SEARCHES.most);
    return undefined;
  }
}

function query(session: ClientSession, args: Args, kind: QueryKind): Outcome {
  const direct = session.shared(DirectSearches).attempt(session, args);
  if (direct !== undefined) return direct;
  return askOwners(session, args, kind);
}

async function askOwners(session: ClientSession, args: Args, kind: QueryKind): Promise<Encoded> {
  const { account, protocol, world } = session;
  const searches = new Searches(account.client, world, { timeoutMs: timeoutOf(session) });
  const [first, ...rest] = await searches.run(kind, args[1]!, args.slice(2), protocol);
  return new Encoded(first!, undefined, rest.length > 0 ? rest : undefined);
}

export const SEARCH_COMMANDS: readonly SessionCommand[] = [
  { ...QUERY_SPECS.search, run: (session, args) => query(session, args, "search") },
  { ...QUERY_SPECS.aggregate, run: (session, args) => query(session, args, "aggregate") },
  { ...QUERY_SPECS.tagvals, run: (session, args) => query(session, args, "tagvals") },
  { ...QUERY_SPECS.info, run: (session, args) => query(session, args, "info") },
];
