/**
 * FT.SEARCH, FT.AGGREGATE and FT.INFO within a unit: a transaction, a script, or a short direct read. Otherwise the front
 * end asks the owners (`router/search.ts`).
 */

import {
  execute,
  type IndexStatistics,
  infoReply,
  mergeResults,
  type PartialResult,
  type Plan,
  planQuery,
  SearchIndex,
  type Source,
  sumStatistics,
  termStatistics,
  ValueBuilder,
} from "../../search/engine.ts";
import { type KeyFilter, Refusal } from "../../context.ts";
import { finished, type Steps } from "../../steps.ts";
import type { Args, CommandSpec, RedisCommand, Session } from "../command.ts";
import type { Reply } from "../reply.ts";
import { type CatalogEntry, findIndex, noSuchIndex, readCatalog } from "./catalog.ts";
import { keysUnder, readDocument } from "./documents.ts";
import { indexesOf, type IndexView } from "./port.ts";

/** A unit that cannot use its node's index builds its own, from at most this many keys. */
export const SCANNED_KEYS_MAX = 10_000;

const READS = {
  flags: ["readonly"],
  group: "search",
  isOnWholeDatabase: true,
  readsByPattern: () => true,
} as const;

export const QUERY_SPECS = {
  search: { name: "ft.search", arity: -3, ...READS },
  aggregate: { name: "ft.aggregate", arity: -3, ...READS },
  info: { name: "ft.info", arity: 2, ...READS },
} satisfies Record<string, CommandSpec>;

export type QueryKind = keyof typeof QUERY_SPECS;

/** One of the search indexes that a unit's query runs on, with the means to load its documents. */
interface Part {
  readonly index: SearchIndex;
  readonly source: Source;
}

/**
 * Returns a search index's statistics for FT.INFO. The latest indexing error is left out if it names a key that the
 * user may not read.
 */
export function statisticsFor(index: SearchIndex, mayRead: KeyFilter | undefined): IndexStatistics {
  const statistics = index.statistics();
  const { lastErrorKey } = statistics;
  if (lastErrorKey === undefined || mayRead === undefined || mayRead(lastErrorKey)) return statistics;
  return { ...statistics, lastError: undefined, lastErrorKey: undefined };
}

function run(caller: Session, args: Args, kind: QueryKind): Reply | Steps<Reply> {
  const session = caller.db === 0 ? caller : { ...caller, db: 0 };
  const entry = findIndex(readCatalog(session), args[1]!);
  if (entry === undefined) throw noSuchIndex(kind, args[1]!);
  const plan = kind === "info" ? undefined : planQuery(entry.definition, kind, args.slice(2));
  const view = indexesOf(session.rows)?.view(entry);
  if (view instanceof Promise) return session.retryAfter(view);
  const steps = answer(session, entry, plan, view);
  // The node's index may change at any pause.
  return view === undefined ? steps : finished(steps);
}

function* answer(
  session: Session,
  entry: CatalogEntry,
  plan: Plan | undefined,
  view: IndexView | undefined,
): Steps<Reply> {
  const parts = yield* partsOf(session, entry, view);
  if (plan === undefined) {
    const mayRead = session.rows.databases().searchFilter();
    const statistics = parts.map(({ index }) => statisticsFor(index, mayRead));
    return infoReply(entry, statistics, session.protocol);
  }
  const terms = [];
  for (const { index } of plan.needsStatistics && parts.length > 1 ? parts : []) {
    terms.push(yield* termStatistics(session, index, plan));
  }
  const statistics = terms.length === 0 ? undefined : sumStatistics(terms);
  const results: PartialResult[] = [];
  for (const { index, source } of parts) {
    results.push(yield* execute(session, index, plan, source, statistics));
  }
  return yield* mergeResults(session, plan, results, new ValueBuilder(session.protocol));
}

/**
 * Returns the search indexes that a unit must query to see current data: the node's index without the keys for which it
 * is out of date, and a temporary index of those keys.
 */
function* partsOf(session: Session, entry: CatalogEntry, view: IndexView | undefined): Steps<Part[]> {
  const { definition } = entry;
  const filter = session.rows.databases().searchFilter();
  const mayRead = filter ?? (() => true);
  const load = (key: string) => readDocument(session, definition, key);
  const stale = view?.stale ?? allKeys(session, entry);
  const parts: Part[] = [];
  if (view !== undefined) {
    const admitsAll = stale.size === 0 && filter === undefined;
    const admits = (key: string) => !stale.has(key) && mayRead(key);
    parts.push({ index: view.index, source: admitsAll ? { load } : { load, admits } });
    if (stale.size === 0) return parts;
  }
  const index = new SearchIndex(definition);
  for (const key of stale) {
    const document = mayRead(key) ? yield* load(key) : undefined;
    if (document !== undefined) yield* index.put(session, key, document);
    yield;
  }
  return [...parts, { index, source: { load } }];
}

function allKeys(session: Session, { definition }: CatalogEntry): Set<string> {
  const keys = keysUnder(session, definition);
  if (keys.size <= SCANNED_KEYS_MAX) return keys;
  throw new Refusal(
    "invalid",
    `this transaction or script would have to read all ${keys.size} keys of the index, over the limit of ` +
      `${SCANNED_KEYS_MAX}; search outside it`,
  );
}

export const QUERY_COMMANDS: readonly RedisCommand[] = [
  { ...QUERY_SPECS.search, run: (session, args) => run(session, args, "search") },
  { ...QUERY_SPECS.aggregate, run: (session, args) => run(session, args, "aggregate") },
  { ...QUERY_SPECS.info, run: (session, args) => run(session, args, "info") },
];
