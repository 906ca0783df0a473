/** FT.SEARCH, FT.AGGREGATE and FT.INFO outside a transaction or script, and FT.CURSOR. */

import { timeoutOf } from "./databases.ts";
import { readDirectly } from "./direct.ts";
import { withSubcommands } from "./subcommands.ts";
import { type ClientSession, Encoded, type Outcome, type SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { CommandError, OK, type Protocol, type Reply } from "../../keyspace/protocol/reply.ts";
import { withDefaults } from "../../keyspace/redis/search/defaults.ts";
import { QUERY_SPECS, type QueryKind } from "../../keyspace/redis/search/queries.ts";
import { ROWS_MAX } from "../../keyspace/search/engine.ts";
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
   * this process; otherwise the result is undefined. `askOwners` replaces a reply that is not confirmed.
   */
  attempt(session: ClientSession, args: Args, askOwners: () => Outcome): Outcome | undefined {
    if (args[1] === this.#name && this.#skips-- > 0) return undefined;
    const unit = session.unitOf([args]);
    unit.searchDefaults = session.searchDefaults;
    const reply = readDirectly(session, unit, askOwners);
    if (reply !== undefined || args[1] !== this.#name) this.#nextSkips = SKIPPED_SEARCHES.first;
    if (reply !== undefined) return reply;
    this.#name = args[1]!;
    this.#skips = this.#nextSkips;
    this.#nextSkips = Math.min(2 * this.#skips, SKIPPED_SEARCHES.most);
    return undefined;
  }
}

function query(session: ClientSession, args: Args, kind: QueryKind): Outcome {
  // The direct path runs a unit, which cannot keep a cursor.
  const mayHaveCursor = kind === "aggregate" && args.some((word) => /^withcursor$/i.test(word));
  const ask = () => askOwners(session, args, kind);
  return mayHaveCursor ? ask() : session.shared(DirectSearches).attempt(session, args, ask) ?? ask();
}

async function askOwners(session: ClientSession, args: Args, kind: QueryKind): Promise<Encoded> {
  const words = withDefaults(session.searchDefaults, kind, args.slice(2));
  return encoded(await searchesOf(session).run(kind, args[1]!, words, replyProtocolOf(session)));
}

function searchesOf(session: ClientSession): Searches {
  return new Searches(session.account.client, session.world, { timeoutMs: timeoutOf(session) });
}

function replyProtocolOf({ searchDefaults, protocol }: ClientSession): Protocol {
  return searchDefaults?.followsValkey ? 2 : protocol;
}

function encoded([first, ...rest]: readonly Uint8Array[]): Encoded {
  return new Encoded(first!, undefined, rest.length > 0 ? rest : undefined);
}

function cursorIdOf(args: Args): number {
  if (!/^-?\d{1,19}$/.test(args[3]!)) throw new CommandError("Bad cursor ID");
  return Number(args[3]);
}

async function readCursor(session: ClientSession, args: Args): Promise<Encoded> {
  const id = cursorIdOf(args);
  const hasCount = args.length === 6 && args[4]!.toUpperCase() === "COUNT";
  if (args.length > 4 && !hasCount) {
    throw new CommandError("Unknown argument: only COUNT n may follow the cursor");
  }
  if (hasCount && !/^\d{1,19}$/.test(args[5]!)) throw new CommandError("Bad value for COUNT");
  const pageRows = hasCount ? Math.min(Number(args[5]), ROWS_MAX) : 0;
  const cursors = await searchesOf(session).cursorsOf(args[2]!);
  return encoded(await cursors.read(id, pageRows, replyProtocolOf(session), session.world.random));
}

async function deleteCursor(session: ClientSession, args: Args): Promise<Reply> {
  const id = cursorIdOf(args);
  const cursors = await searchesOf(session).cursorsOf(args[2]!);
  await cursors.delete(id);
  return OK;
}

/** FT.CURSOR GC counts the idle cursors that it has closed. There are none, since each ends by its own timer. */
async function collectCursors(session: ClientSession, args: Args): Promise<Reply> {
  await searchesOf(session).cursorsOf(args[2]!);
  return 0;
}

export const SEARCH_COMMANDS: readonly SessionCommand[] = [
  withSubcommands(
    { name: "ft.cursor", arity: -2, flags: ["readonly", "noscript"], group: "search" },
    {
      read: { arity: -4, usage: "<index> <cursor> [COUNT <count>]", run: readCursor },
      del: { arity: 4, usage: "<index> <cursor>", run: deleteCursor },
      gc: { arity: -3, usage: "<index> [<cursor>]", run: collectCursors },
    },
  ),
  { ...QUERY_SPECS.search, run: (session, args) => query(session, args, "search") },
  { ...QUERY_SPECS.aggregate, run: (session, args) => query(session, args, "aggregate") },
  { ...QUERY_SPECS.tagvals, run: (session, args) => query(session, args, "tagvals") },
  { ...QUERY_SPECS.info, run: (session, args) => query(session, args, "info") },
];
