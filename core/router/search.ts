/** Runs a search outside a unit: it asks the owners of all slots, and merges their results. */

import type { CallOptions, Client } from "../client/api.ts";
import type { Args } from "../keyspace/redis/command.ts";
import { CommandError, encodeReply, type Protocol } from "../keyspace/redis/reply.ts";
import { decodeAnswers } from "../keyspace/redis/search/answers.ts";
import {
  type Catalog,
  type CatalogEntry,
  decodeCatalog,
  findIndex,
  noSuchIndex,
} from "../keyspace/redis/search/catalog.ts";
import type { Question, Results, Task } from "../keyspace/redis/search/messages.ts";
import type { QueryKind } from "../keyspace/redis/search/queries.ts";
import { INDEXES_KEY } from "../keyspace/redis/search/row.ts";
import { SlicedWork } from "../keyspace/sliced_work.ts";
import { readBinary } from "../platform/bytes.ts";
import {
  BytesBuilder,
  type IndexStatistics,
  infoReply,
  mergeResults,
  planQuery,
  sumStatistics,
} from "../keyspace/search/engine.ts";
import { SliceQueue } from "../platform/polling.ts";

/** The most attempts of a search, which begins again if its index is altered meanwhile. */
const ATTEMPTS_MAX = 5;

/**
 * Queries the search indexes of a cluster, with the rights of one client. Its methods reject with a CommandError or a
 * KvError.
 */
export class Searches {
  constructor(
    private readonly client: Client,
    private readonly slices: SliceQueue,
    private readonly options: CallOptions = {},
  ) {}

  async catalog(): Promise<Catalog> {
    return decodeCatalog(readBinary(await this.client.databases.indexes(INDEXES_KEY, this.options)));
  }

  /**
   * Returns each slot's current statistics of the index, even while that is being built, or undefined if it has been
   * dropped.
   */
  status(entry: CatalogEntry): Promise<IndexStatistics[] | undefined> {
    return this.#ask(entry, { phase: "status" });
  }

  /**
   * Runs a search, an aggregation or an info request on the named index, and returns its encoded reply in parts.
   *
   * @param args the words behind the index's name
   */
  async run(kind: QueryKind, name: string, args: Args, protocol: Protocol): Promise<Uint8Array[]> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const entry = findIndex(await this.catalog(), name);
      if (entry === undefined) throw noSuchIndex(kind, name);
      const reply = kind === "info"
        ? await this.#info(entry, protocol)
        : await this.#query(entry, kind, args, protocol);
      if (reply !== undefined) return reply;
    }
    throw new CommandError("TRYAGAIN the definition of the index keeps changing");
  }

  async #info(entry: CatalogEntry, protocol: Protocol): Promise<Uint8Array[] | undefined> {
    const statistics = await this.#ask(entry, { phase: "info" });
    return statistics && [encodeReply(infoReply(entry, statistics, protocol), protocol)];
  }

  async #query(
    entry: CatalogEntry,
    kind: "search" | "aggregate",
    args: Args,
    protocol: Protocol,
  ): Promise<Uint8Array[] | undefined> {
    const plan = planQuery(entry.definition, kind, args);
    const query = { kind, args };
    const isSharded = (await this.client.ring(this.options)).slots.length > 1;
    const terms = isSharded && plan.needsStatistics ? await this.#ask(entry, { phase: "terms", query }) : [];
    if (terms === undefined) return undefined;
    const statistics = terms.length === 0 ? undefined : sumStatistics(terms);
    const work = new SlicedWork(this.slices);
    const results = await this.#ask(entry, { phase: "execute", query, statistics }, work);
    if (results === undefined) return undefined;
    return await work.run(mergeResults(work, plan, results, new BytesBuilder(work, protocol)));
  }

  /**
   * Sends one phase of a search query to all owners, and returns the results of all slots. The result is undefined if
   * the index has been dropped or redefined meanwhile.
   *
   * @param work the work that will read the results, which are decoded only then
   */
  async #ask<T extends Task>(
    { id }: CatalogEntry,
    task: T,
    work = new SlicedWork(this.slices),
  ): Promise<Results[T["phase"]][] | undefined> {
    const question: Question = { id, task };
    const parts: (readonly Results[T["phase"]][])[] = [];
    const pieces = await this.client.databases.search(JSON.stringify(question), this.options);
    for (const answer of await work.run(decodeAnswers<Results[T["phase"]]>(work, pieces))) {
      if (answer.outcome === "dropped") return undefined;
      if (answer.outcome === "error") throw new CommandError(answer.text);
      parts.push(answer.parts);
    }
    return parts.flat();
  }
}
